# A short list of verbs. `make` alone lists them.

GO      ?= go
LABS     = ./bin/labs

# Every command builds with the same flags, so nothing is compiled twice. Trimmed paths let clones and workspaces share one build cache.
export GOFLAGS := $(filter-out -trimpath -mod=%,$(GOFLAGS)) -trimpath
export GO111MODULE = on

# A go.work above this folder is not about us.
export GOWORK = off

# What decides without I/O has no goroutine, so nothing in it can race: make race leaves it out.
PURE = /(kv/(raftstore/(command|replica|store)|raw|region|sim)|scheduler/(balance|cluster|sim|tso))(/|$$)
export DIR FROM

.DEFAULT_GOAL := help
.PHONY: help play test check unit race sim balance placement crash failover chaos reads snapshot interop ycsb bench start update study soak replay flaky mutants shrink variants proof book pictures proto labs FORCE

help: ## list the verbs
	@grep -hE '^[a-z%]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/:[^#]*## /\t/' | awk -F'\t' '{sub(/%/, "1a", $$1); printf "  make %-10s %s\n", $$1, $$2}'

play: ## run three stores and a shell that can kill, pause and cut them off: make play [STORES=1] [ENGINE=badger] [WITH=async-apply]
	@echo "building the server; the first time this takes a few minutes, and names what it compiles"
	@$(GO) build -v -o bin/kv ./kv
	@./bin/kv play $(if $(STORES),--stores $(STORES)) $(if $(ENGINE),--engine $(ENGINE)) $(if $(WITH),--with $(WITH))

test: ## check the tree before a commit: format, vet, staticcheck, tests
	@echo "This takes 2 to 3 minutes on two cores, and up to 12 the first time, when the dependencies are compiled."
	@$(MAKE) --no-print-directory check unit

check: ## format, vet and staticcheck alone
	@unformatted=$$(gofmt -l $$(git ls-files '*.go')); \
	if [ -n "$$unformatted" ]; then echo "gofmt these files:"; echo "$$unformatted"; exit 1; fi
	$(GO) vet ./...
	$(GO) tool staticcheck ./...

# Many tests wait for timers, so more packages run at a time than there are cores. The go command starts them in the order given.
unit: ## the tests of this module alone; make race, proof and sim have the long ones
	@[ "$$($(GO) env CGO_ENABLED)" = 1 ] || \
	echo "there is no C compiler: the tests of the badger engine and of stage 1a are skipped"
	$(GO) test -short -vet=off -timeout 40m -p $$(($$(getconf _NPROCESSORS_ONLN) + 2)) ./kv ./scheduler/... ./raft/... ./...

race: ## the tests of the packages that have goroutines, under the race detector
	$(GO) test -race -timeout 40m $$($(GO) list ./kv/... ./scheduler/... | grep -vE '$(PURE)')

sim: ## simulate clusters that crash, split and move, and check every step (SEEDS=1000); SCENARIO=all has all faults and prints their totals
	$(GO) test -count=1 -timeout 12h -run '^TestSeeds$(if $(SCENARIO),/^$(SCENARIO)$$)' $(if $(SCENARIO),-v) ./kv/sim -seeds $(or $(SEEDS),1000)
	$(if $(SCENARIO),,$(GO) test -count=1 -run '^Test(Seeds|PartialNetworks)$$' ./raft/rafttest)

balance: ## simulate the scheduler with 1,000 stores and 100,000 regions for two days, and draw the curves of the guide
	$(GO) run ./scheduler/sim --full --svg doc/pictures/balance-full.svg

placement: ## real stores join, die and get hot while clients measure latency; it needs an idle machine (REGIONS=200)
	$(GO) test -count=1 -timeout 60m -v -run '^Test(ReplicasFollowTheStores|WritesSucceedWhenAZoneFails)$$' ./kv -timed -regions $(or $(REGIONS),200)
	$(GO) test -count=1 -timeout 60m -v -run '^TestHotRegions' ./kv/node -hot

crash: ## kill -9 a server hundreds of times while it is written to (KILLS=300)
	$(GO) test -count=1 -timeout 60m -v -run '^TestKilled' ./kv -kills $(or $(KILLS),300)

failover: ## kill -9 the leader of three schedulers under load, then measure timestamps per second (KILLS=50)
	$(GO) test -count=1 -timeout 60m -v -run '^TestNextLeader' -bench Timestamps ./scheduler -kills $(or $(KILLS),50)

chaos: ## kill, stop and cut off stores while regions split, merge and move, and check what clients saw (ROUNDS=200)
	$(GO) test -count=1 -timeout 90m -v -run '^TestChaos' ./kv -rounds $(or $(ROUNDS),200)

reads: ## many gets of 6 MiB at once, and their memory | READS=1000
	$(GO) test -count=1 -timeout 60m -v -run '^TestLargeReadsTake' ./kv -reads $(or $(READS),1000)

snapshot: ## measure the memory that a large snapshot takes in its sender and its receiver (MIB=256)
	$(GO) test -count=1 -timeout 60m -v -run '^TestSnapshotMemory' ./kv -mib $(or $(MIB),256)

interop: ## an unmodified TiKV client and go-ycsb against our server
	cd kv/tests/interop && $(GO) test -count=1 -timeout 40m ./...

ycsb: ## load MIB into three stores with go-ycsb: they split into regions of SPLIT MiB, and lose nothing (MIB=1024 SPLIT=32)
	cd kv/tests/interop && $(GO) run ./ycsb -stores 3 -split-mib $(or $(SPLIT),32) -records $$(($(or $(MIB),1024) * 1024)) -workloads ""

bench: ## throughput, latency and CPU per operation of each layer; our Raft beside etcd's
	cd kv/tests/bench && $(GO) test -run '^$$' -bench . ./...
	cd raft/bench && $(GO) test -run '^$$' -bench . ./...

start: labs ## lay out a workspace for a learner: make start DIR=../my-tinykv [FROM=1b]
	@$(if $(DIR),,echo "say where: make start DIR=../my-tinykv" >&2; exit 1;) $(LABS) start --dir "$$DIR" $(if $(FROM),--from "$$FROM")

update: labs ## bring new stages, tests and handouts into a workspace: make update DIR=../my-tinykv
	@$(if $(DIR),,echo "say which workspace: make update DIR=../my-tinykv" >&2; exit 1;) $(LABS) update --dir "$$DIR"

project%: labs FORCE ## grade a stage; make project1: all stages of project 1
	@$(LABS) test $*

# Some systems have a NAME in the environment.
study: labs ## compare a cluster without and with each optimization: make study [NAME=pipelining] [FLAGS='--disk 5ms']
	@$(LABS) study $(if $(filter command line,$(origin NAME)),$(NAME)) $(FLAGS)

soak: labs ## play a stage's seeded tests with thousands of seeds: make soak STAGE=2aa [SEEDS=10000] [MINUTES=5]
	@$(if $(STAGE),,echo "say which: make soak STAGE=2aa" >&2; exit 1;) $(LABS) soak $(STAGE) $(if $(SEEDS),--seeds $(SEEDS)) $(if $(MINUTES),--minutes $(MINUTES))

replay: labs ## play a failed run again and tell its story: make replay FILE=.labs/soak/...
	@$(LABS) replay $(if $(FILE),'$(FILE)')

flaky: labs ## repeat the tests of make test on a busy machine, and list those that fail sometimes: make flaky [RUNS=20] [JOBS=4] [PKG=./...]
	@$(LABS) flaky $(PKG) $(if $(RUNS),--runs $(RUNS)) $(if $(JOBS),--jobs $(JOBS))

mutants: labs ## run the wrong programs against the graded tests: make mutants [STAGE=1a]
	@$(LABS) mutants $(STAGE)

shrink: ## check that the seeded failures of mutants shrink, and that a run is drawn: make shrink [STAGE=2ab]
	$(GO) test -count=1 -timeout 60m -v -run '^TestFailuresShrink' ./labs/internal/mutant -shrink '^$(STAGE)'
	$(GO) test -count=1 -run '^TestBrowser' ./labs/study

variants: labs ## run correct programs of another design against the graded tests: make variants [STAGE=1a]
	@$(LABS) variants $(STAGE)

proof: labs ## check the course: the tests fail on stubs and pass on the reference, and all pages of the book fit a phone
	@$(LABS) proof $(STAGE)
	$(if $(STAGE),,$(GO) test -count=1 -run '^TestPagesFit' ./labs/internal/book)

book: labs ## read the guide and the handouts in a browser: make book [EXPORT=site]
	@$(LABS) book $(if $(EXPORT),--export '$(EXPORT)')

pictures: ## draw the pictures of the guide again
	cd doc/pictures/draw && $(GO) run .
	$(GO) run ./scheduler/sim --svg doc/pictures/balance.svg
	$(GO) test ./labs/study -update

proto: ## generate the Go code of proto/ again
	$(GO) run ./proto/generate

# labs is built rather than run by go run, which would add "exit status 1" to every failed test.
labs:
	@$(GO) build -o bin/labs ./labs

FORCE:
