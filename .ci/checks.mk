# Targets for contributors. `make contribute` lists them.

# Sans-I/O packages have no goroutines, so they can't have data races, and make race skips them.
PURE = /(kv/(raftstore/(command|replica|store)|raw|region|sim)|scheduler/(balance|cluster|sim|tso))(/|$$)

# A plain go test skips the long tests: see internal/prerequisite.
export TINYKV_LONG = 1

short = $(if $(SHORT),-short)
seed = $(call given,SEED,-seed)

.PHONY: check race interop tidb fuzz macos readme examples sim bugs stress bench proof mutants variants pictures proto

## Code checks

check: labs ## format, style, vet, staticcheck, API, references to the code
	@unformatted=$$("$$(go env GOROOT)/bin/gofmt" -l .) || exit 1; \
	if [ -n "$$unformatted" ]; then echo "gofmt these files:"; echo "$$unformatted"; exit 1; fi
	go test -vet=off -run '^Test(Style|Librsvg|API)' ./internal/repocheck
	go vet ./...
	go tool staticcheck ./...
	$(LABS) check

race: ## run the concurrent tests under the race detector | SHORT=1 PKG=./kv/server/...
	go test -race $(short) -timeout $(if $(SHORT),40m,3h) $$(go list -e $(or $(PKG),./internal/sys/... ./kv/... ./scheduler/... ./labs/tests/1a ./labs/tests/1b) | grep -vE '$(PURE)')

interop: ## an unmodified TiKV client and go-ycsb against our server | SHORT=1 RUN=TestName
	cd kv/tests/interop && $(call select_tests,./...) && $(go_test) $(short) -count=1 -timeout 40m -run "$$run" ./...

tidb: $(if $(TIDB),,bin/tidb-server) ## unmodified TiDB, Lightning and BR on our cluster | SHORT=1 RUN=TestName SEED=1 TIDB=path
	go vet -C kv/tests/tidb .
	cd kv/tests/tidb && $(call select_tests,.) && $(go_test) -count=1 -timeout 90m -v $(short) -run "$$run" . $(seed)

# Fuzz targets are found by signature, and go test fuzzes only one at a time. Go 1.26 sometimes reports a failure when
# -fuzztime expires (golang/go#75804). In that case the target is rerun and must pass.
fuzz: ## run each fuzz target for a while | TIME=10s PKG=kv/raftstore
	@targets=$$(git grep -oE '^func Fuzz[[:alnum:]_]*\(' -- '$(or $(PKG),.)/*_test.go') || { echo "no fuzz targets in $(PKG)" >&2; exit 1; }; \
	log=$$(mktemp) && trap 'rm -f "$$log"' EXIT; \
	fuzz() { \
		go test -C "$$1" -vet=off -run '^$$' -fuzz "^$$2\$$" -fuzztime $(or $(TIME),10s) </dev/null 2>&1 | tee "$$log"; \
		grep -q '^ok' "$$log"; \
	}; \
	echo "$$targets" | sed -E 's/:func (.*)\(/ \1/' | while read -r file target; do \
		echo "$$target in $${file%/*}"; \
		fuzz "$${file%/*}" "$$target" && continue; \
		grep -qx '    context deadline exceeded' "$$log" && fuzz "$${file%/*}" "$$target" || exit 1; \
	done

# Building TiKV's client for macOS requires a macOS C compiler, so the interop tests that import it are skipped. So is
# TiDB's module, which is a large download.
macos: ## vet the modules and their tests for macOS
	@for mod in $$(git ls-files go.mod '*/go.mod' ':!kv/tests/tidb'); do \
		packages=./...; [ $$mod != kv/tests/interop/go.mod ] || packages=./guard; \
		echo "vet $$(dirname $$mod)"; GOOS=darwin GOARCH=arm64 go vet -C "$$(dirname $$mod)" $$packages || exit 1; \
	done

readme: ## run the README's commands and its client code
	go test -count=1 -timeout 60m -v -run '^TestReadme' ./internal/repocheck

examples: ## test the applications, also against redis-server and mongod | FULL=1 SEED=1
	go vet -C examples ./...
	staticcheck=$$(go tool -n staticcheck) && cd examples && "$$staticcheck" ./...
	go test -C examples -count=1 -timeout 60m ./redis $(seed) $(if $(FULL),-commands 100000 -operations 6000)
	go test -C examples -count=1 -timeout 60m ./mongo $(seed) $(if $(FULL),-commands 40000 -transfers 2000)
	go test -C examples -count=1 -timeout 60m ./orders $(if $(FULL),-real-time)

## Faults and measurements

sim: ## deterministic simulation of crashes, splits and moves | SEEDS=1000 SEED=1 SCENARIO=all
	$(go_test) -count=1 -timeout 12h -run '^TestSeeds$(if $(SCENARIO),/^$(SCENARIO)$$)' $(if $(SCENARIO),-v) ./kv/sim -seeds $(or $(SEEDS),1000) $(seed)
	$(if $(SCENARIO),,go test -count=1 -run '^Test(InjectedBugs|PartialTrace|TraceReproduces)' ./kv/sim)
	$(if $(SCENARIO),,go test -count=1 -run '^Test(Seeds|PartialNetworks)$$' ./raft/rafttest $(if $(seed),$(seed) -seeds 100))

bugs: labs ## revert each real bug's fix; tests must find the bug | BUG=name
	@$(LABS) bugs $(if $(BUG),--name $(BUG))

stress: ## a long test, such as NAME=chaos; without NAME, list them
	@$(call choose,stress)

bench: ## a measurement, such as NAME=layers; without NAME, list them
	@$(call choose,bench)

## Course checks

# These checks run make in workspaces, which must not inherit this run's STAGE.
unstaged := env -u STAGE -u MAKEFLAGS -u MFLAGS
proof: labs ## test the course's tools, and each stage's starter and handout | STAGE=1a STAGE=tools GUIDED=1 PAUSE=3s
	$(if $(filter tools,$(or $(STAGE),tools)),$(unstaged) go test -count=1 -vet=off -timeout 40m $(TOOLS) ./labs/scene/...)
	@$(if $(filter-out tools,$(or $(STAGE),all)),$(unstaged) $(LABS) proof $(filter-out tools,$(STAGE)) $(guided) $(call given,PAUSE,--pause))

mutants: labs ## mutation testing: each mutant must fail the graded tests | STAGE=1a
	@$(LABS) mutants $(STAGE)

variants: labs ## correct solutions with other designs must pass | STAGE=1a
	@$(LABS) variants $(STAGE)

## Changing the tree

pictures: ## regenerate the pictures; the screenshot needs Chromium
	go test ./internal/repocheck -run FolderGraph -update
	go run ./scheduler/sim --svg doc/pictures/balance.svg
	go test ./labs/study -update
	go test ./labs/scene/play -run FiguresMatch -update
	go test -count=1 -run TestPageShowsAFollower ./kv/cmd/tinykv -picture $(CURDIR)/doc/pictures/cluster

proto: ## regenerate the Go code in proto/
	go run ./proto/generate

# choose runs the "$(1)/NAME" rule below, or lists all such rules.
list   = awk -v parent=$(1) -f labs/help.awk .ci/checks.mk
choose = $(if $(name),grep -q '^$(1)/$(name):' .ci/checks.mk || { echo "make $(1) has no NAME=$(name):"; $(list); exit 1; } >&2; \
	$(MAKE) --no-print-directory $(1)/$(name),$(list))

# NAME values for make stress.

stress/transactions: ## simulate transactions with faults and garbage collection | SEEDS=1000 SEED=1
	go test -count=1 -timeout 12h -run '^TestSnapshotIsolation$$' ./kv/sim/txntest -seeds $(or $(SEEDS),1000) $(seed)
	go test -count=1 -timeout 12h -run '^TestGeneratedPrograms' ./kv/client -seeds $(or $(SEEDS),1000) $(seed)

stress/nodes: ## integration tests with fault injection, in virtual time | RUNS=1000 SEED=1
	go test -count=1 -cpu 1 -timeout 12h -v -run '^Test(WholeNodes|RollingRestartCostsNothing|LostStoreTakesNoKeyWithIt)$$' ./kv/node -runs $(or $(RUNS),100) -seed $(or $(SEED),1)

stress/waits: ## contend for keys, without faults and with stalled clients | RUNS=300 SEED=1
	go test -count=1 -cpu 1 -timeout 12h -v -run '^Test(NothingStalls|BankInEachMix|StalledClients|LargeValues)' ./kv/node -runs $(or $(RUNS),100) -seed $(or $(SEED),1)

stress/large: ## the seeds and sizes that make test and make race skip
	go test -count=1 ./kv/raftstore/store ./kv/client/percolator ./internal/explain ./raft/rafttest ./scheduler/balance
	go test -count=1 -run 'ManyRegions|WithABacklog' ./kv/node

stress/health: ## cause each problem, apply its remedy, watch the cluster heal
	go test -count=1 -cpu 1 -v -run "^($$(grep -oh '^func Test\w*' kv/node/health_test.go kv/node/disk_space_test.go kv/node/remedies_test.go | cut -c6- | paste -sd'|' -))$$" ./kv/node
	go test -count=1 -parallel 8 -v -run "^($$(grep -o '^func Test\w*' kv/cmd/tinykv/health_test.go | cut -c6- | paste -sd'|' -))$$" ./kv/cmd/tinykv
	go test -count=1 -v -run '^Test(ViewOfHealth|ClientFollowsSchedulers|Planned|CertificatesAreRenewed)' ./scheduler/node ./kv/cmd/tinykv

stress/machines: ## lose machines in network namespaces, fill disks (as root)
	go test -count=1 -parallel 3 -timeout 30m -v -run '^TestMachines' ./kv/cmd/tinykv

stress/crash: ## kill -9 a server under write load | KILLS=300 SEED=1
	go test -count=1 -timeout 60m -v -run '^TestKilled' ./kv/cmd/tinykv -kills $(or $(KILLS),300) $(seed)

stress/rot: ## flip bits in each kind of file of a stopped or killed server | FLIPS=20 SEED=1
	go test -count=1 -timeout 6h -v -run '^TestBitRot' ./kv/cmd/tinykv -flips $(or $(FLIPS),20) $(seed)

stress/failover: ## kill -9 the leader of three schedulers under load | KILLS=50
	go test -count=1 -timeout 60m -v -run '^Test(NextLeader|SchedulerAcceptsWrites)' -bench Timestamps ./kv/cmd/tinykv -leader-kills $(or $(KILLS),50)

stress/chaos: ## kill real stores, some at fail points; check histories | ROUNDS=200 SEED=1
	go test -count=1 -timeout 90m -v -run '^TestChaos' ./kv/cmd/tinykv -rounds $(or $(ROUNDS),200) $(seed)

stress/recovery: ## quorum loss and unsafe recovery | RUNS=100 SEED=1
	go test -count=1 -run '^TestSurvivorOfThree' ./kv/cmd/tinykv
	go test -count=1 -cpu 1 -timeout 12h -v -run '^TestLossOfAMajority$$|^TestRecoveryIncludes|^TestInterruptedBackup|^TestSuspended' ./kv/node -regions 50 -runs $(or $(RUNS),20) -seed $(or $(SEED),1)

stress/backup: ## back up and restore a busy cluster: checksums, memory, speed | MIB=1024
	go test -count=1 -timeout 90m -v -run '^TestBackupOfABusyCluster' ./kv/cmd/tinykv -backup-mib $(or $(MIB),256)

stress/placement: ## latency while stores join, die and get hot (idle machine) | REGIONS=200
	go test -count=1 -timeout 60m -v -run '^Test(ReplicasFollowTheStores|WritesSucceedWhenAZoneFails)$$' ./kv/cmd/tinykv -timed -regions $(or $(REGIONS),200)
	go test -count=1 -timeout 60m -v -run '^TestHotRegions' ./kv/node -hot

stress/reads: ## memory use of many concurrent 6 MiB gets | READS=1000
	go test -count=1 -timeout 60m -v -run '^TestLargeReadsTake' ./kv/cmd/tinykv -reads $(or $(READS),1000)

stress/snapshot: ## memory use during a large snapshot | MIB=256
	go test -count=1 -timeout 60m -v -run '^TestSnapshotMemory' ./kv/cmd/tinykv -mib $(or $(MIB),256)

stress/student: ## whole workspaces, with variants, bugs and random habits | RUNS=100 SEED=1
	$(unstaged) go test -count=1 -vet=off -timeout 2h -v -run '^TestStudent' ./labs/cmd/labs -student -runs $(or $(RUNS),100) $(seed)
	go test -count=1 -vet=off -timeout 1h -run '^TestEachTestCompilesAlone' ./labs/internal/grade -every 1

stress/scenes: ## random moves in all scenes; the challenges in a browser | RUNS=1000 SEED=1 AXE=axe.min.js
	go test -count=1 -timeout 60m -v -run '^TestRandomMoves' ./labs/scene/play -runs $(or $(RUNS),1000) $(call given,SEED,-first)
	go test -count=1 -timeout 60m -v -run '^TestBoard' ./labs/internal/book -wasm -axe '$(abspath $(AXE))'

stress/shrink: ## seeded failures must shrink and be drawn | STAGE=2ab
	go test -count=1 -timeout 60m -v -run '^TestFailuresShrink' ./labs/internal/mutant -shrink '^$(STAGE)'
	go test -count=1 -run '^TestBrowser' ./labs/study

stress/study: ## the pages in doc/optimizations and a student's studies
	go test -count=1 ./labs/study/...
	go test -count=1 -timeout 60m -v -run '^Test(Ladder|OwnOptimization)' ./labs/cmd/labs -ladder

# On arm64, Go fuses multiply and add, so floating-point results may differ in the last bit.
stress/arm64: ## projects 1 to 4 and the figures on emulated arm64 | SHORT=1
	GOARCH=arm64 CGO_ENABLED=0 go test -short -vet=off -timeout 3h -exec 'env -u GOARCH qemu-aarch64-static' \
		./labs/scene/play ./labs/study/... ./scheduler/sim $(if $(SHORT),./labs/tests/2ab ./labs/tests/3cb ./labs/tests/4b,./labs/tests/[1-4]*)

# make play uses the scheduler's port. A standalone server also uses the other two.
stress/ports: modules ## the short tests must pass while the default ports are in use
	go build -o bin/tinykv ./kv/cmd/tinykv
	@dir=$$(mktemp -d) || exit 1; ./bin/tinykv serve --data-dir "$$dir/data" & \
	trap 'kill $$!; wait; rm -rf "$$dir"' EXIT; GOFLAGS="$$GOFLAGS -count=1" $(MAKE) --no-print-directory test && kill -0 $$!

# SHORT skips TiDB's module, whose dependencies take up 2 GB.
stress/tidy: ## each go.mod and go.sum must be tidy | SHORT=1
	@for mod in $$(git ls-files go.mod '*/go.mod' $(if $(SHORT),':!kv/tests/tidb')); do \
		dir=$$(dirname $$mod); echo "tidy $$dir"; \
		go -C $$dir mod tidy -diff || { echo "run: go -C $$dir mod tidy" >&2; exit 1; }; \
	done

stress/release: ## publish and tag a copy; grade earlier releases' solutions
	go test -count=1 -timeout 60m -v -run '^Test(Published|SolutionsOfEarlierReleases)' ./internal/repocheck

# NAME values for make bench.

# record runs some benchmarks, and adds their output to a log. The pipe hides go test's exit status, so the log's last
# line must say ok.
record = { echo; go test -C kv/tests/bench -timeout 1h -run '^$$' -bench $(1); } | tee -a bin/page.log && \
	tail -n 1 bin/page.log | grep -q '^ok'

bench/page: ## the tables of doc/reference/benchmarks.md (30 min, idle machine)
	@{ command -v etcdctl && command -v etcdutl; } >/dev/null || { echo "install etcdctl and etcdutl first" >&2; exit 1; }
	@mkdir -p bin && : >bin/page.log
	$(call record,Cluster -rounds 3)
	$(call record,'Latency|Bank|Counter' -rounds 3 -benchtime 1x)
	@$(growth_heading) >>bin/page.log
	export GROWTH_TABLE=/dev/null GROWTH_SEED=1 GROWTH_JOB=; $(call record,$(growth) -benchtime 1x)
	grep '^|' bin/page.log >labs/study/testdata/benchmarks.txt
	go test ./labs/study -run Benchmarks -update

bench/layers: ## throughput, latency and CPU of each layer, vs. etcd
	cd kv/tests/bench && go test -timeout 2h -run '^$$' -bench . ./...
	cd raft/bench && go test -run '^$$' -bench . ./...

# Each module appends its rows to the table. A job's name may have a $, which make must not expand.
growth = '^(TestGrowthTable|BenchmarkGrowthTableOfTheClient|BenchmarkGrowthTableOfTheCommands)$$'
growth_heading = printf '%s\n' '| through | job | n | CPU s at n | at 10 n | ratio | peak MiB | peer, s at 10 n |' \
	'|---|---|--:|--:|--:|--:|--:|--:|'

bench/growth: export GROWTH_TABLE = $(CURDIR)/bin/growth.md
bench/growth: export GROWTH_SEED = $(or $(SEED),1)
bench/growth: export GROWTH_JOB := $(value JOB)
bench/growth: $(if $(TIDB),,bin/tidb-server) ## each feature at two sizes, vs. its peer | SEED=1 JOB=scan TIDB=path
	@case "$$GROWTH_SEED" in *[!0-9]*) echo "SEED=$$GROWTH_SEED: use a whole number, such as 2" >&2; exit 1;; esac
	@mkdir -p bin && $(growth_heading) >"$$GROWTH_TABLE"
	@go test -C kv/tests/bench -timeout 1h -run '^$$' -bench $(growth) -benchtime 1x
	@go test -C kv/tests/interop -timeout 1h -run $(growth)
	@go test -C kv/tests/tidb -timeout 1h -run $(growth)
	@go test -C examples/redis -timeout 1h -run $(growth)
	@go test -C examples/mongo -timeout 1h -run $(growth)
	@$(unstaged) go test -C labs/cmd/labs -timeout 1h -run $(growth) -student
	@[ "$$(wc -l <"$$GROWTH_TABLE")" -gt 2 ] || \
		{ echo "no job's name contains \"$$GROWTH_JOB\": see the files named growth_*_test.go" >&2; exit 1; }
	@cat "$$GROWTH_TABLE"

bench/loop: ## CPU time to edit a line and run one test, in each stage | STAGE=2ab
	$(unstaged) go test -vet=off -timeout 2h -run '^$$' -bench EditLoop -benchtime 1x ./labs/cmd/labs -stages '$(STAGE)'

bench/scale-out: ## grow from three to nine stores under load, vs. etcd (9 min)
	cd kv/tests/bench && go test -timeout 40m -run '^$$' -bench ScaleOut -benchtime 1x .

# measured saves the results of all experiments on real processes, without descriptions or predictions. The --value flag
# doesn't change any workload, but it excludes the one experiment that has no cluster.
measured = $(LABS) study --real --runs 3 --value 256 --csv $(2) > bin/$(1) && \
	sed 's/,".*",/,/' bin/$(1) | cut -d, -f1-4 | grep ',real ' > labs/study/testdata/$(1)
delays = --network 20ms --disk 10ms

bench/study: labs ## real measurements for doc/optimizations (13 min)
	$(call measured,real-delays.csv,$(delays))
	$(call measured,real.csv)
	$(LABS) study ladder --real $(delays) --svg doc/optimizations/charts/ladder-real.svg

bench/knee: labs ## the real latency curve for doc/optimizations/latency.md (4 min)
	$(LABS) study batched-proposals --real $(delays) --runs 1 --csv \
		--sweep rate=50,400,800,3200,12800,64000 --sweep batch=16,4096 > bin/real-knee.csv
	grep -E ',"real processes.*,(ops/s|p50 ms) o' bin/real-knee.csv > labs/study/testdata/real-knee.csv
	go test ./labs/study -run RealKnee -update

bench/redis: ## redis-benchmark on three stores, vs. redis-server
	cd examples/redis && go test -timeout 40m -run '^TestBenchmarkTable$$' -table

bench/sql: $(if $(TIDB),,bin/tidb-server) ## TiDB on three stores, vs. TiDB on its own storage | TIDB=path
	go test -C kv/tests/tidb -timeout 40m -run '^$$' -bench . -benchtime 1x .

bench/ycsb: ## load three stores with go-ycsb while their regions split | MIB=1024 SPLIT=32
	cd kv/tests/interop && go run ./ycsb -stores 3 -split-mib $(or $(SPLIT),32) -records $$(($(or $(MIB),1024) * 1024)) -workloads ""

bench/balance: ## simulate the scheduler with 1,000 stores for two days
	go run ./scheduler/sim --full --svg doc/pictures/balance-full.svg
