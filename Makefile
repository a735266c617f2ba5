# A short list of targets. Run `make` with no arguments to see them.

include labs/go.mk

export DIR FROM

# The course tools. Their tests build and run many programs, so they are part of make proof. make test runs only the
# short tests of the command, which include a few generated cases for the grader.
TOOL_LIBRARIES = ./labs/internal/...
TOOLS = ./labs/cmd/labs $(TOOL_LIBRARIES)

guided = $(if $(filter-out 0,$(GUIDED)),--guided)

# Some systems set NAME in the environment.
name = $(if $(filter command line,$(origin NAME)),$(NAME))

# given passes a variable as a flag, but only if set on the command line, since ADDR or SEED may be in the environment.
given = $(if $(filter command line,$(origin $(1))),$(2) '$($(1))')

# with_commit makes tinykv --version name the commit too, unless git rejects the directory.
with_commit = $(shell git rev-parse HEAD >/dev/null 2>&1 && echo -buildvcs=auto)

.DEFAULT_GOAL := help
.PHONY: help options play sql start book study test install dist redis mongo orders update soak replay hunt contribute FORCE

# labs/help.awk describes the comments that this list is built from. To fit in 24 rows, the list leaves out empty lines,
# the applications, and the options that need a line of their own.
help:
	@awk -f labs/help.awk Makefile | sed '/^Applications$$/,/^$$/d' | grep -vE '^ *(\[|$$)'

## Start here

play: modules ## run three stores, with a shell and a fault-injection page | STORES=1 ENGINE=badger WITH=async-apply
	@echo "building the server; this takes a few minutes the first time"
	@go build $(with_commit) -v -o bin/tinykv ./kv/cmd/tinykv
	@./bin/tinykv play --prefer-addr 127.0.0.1:2379 $(if $(STORES),--stores $(STORES)) $(if $(ENGINE),--engine $(ENGINE)) $(if $(WITH),--with $(WITH))

start: labs ## take the course: make start DIR=../my-tinykv | FROM=1b STAGES=1,2 GUIDED=1
	@$(if $(DIR),,echo "specify a directory: make start DIR=../my-tinykv" >&2; exit 1;) $(LABS) start --dir "$$DIR" $(if $(FROM),--from "$$FROM") $(if $(STAGES),--stages "$$STAGES") $(guided)

book: labs ## read the course and the guide in a browser | EXPORT=site ADDR=127.0.0.1:8081
	@$(LABS) book $(call given,ADDR,--addr) $(if $(EXPORT),--export '$(EXPORT)')

study: labs ## measure each optimization's benefits and costs | NAME=ladder FLAGS='--disk 5ms'
	@$(LABS) study $(name) $(FLAGS)

# Many tests wait on timers, so we run more packages in parallel than there are cores. But a package can use 1 GB, and a
# laptop may have only 8. The go command starts packages in the order given.
test: modules ## run the database's short tests and the graded tests
	@echo "This takes about four minutes on two cores, and up to ten the first time,"
	@echo "when the dependencies are compiled."
	@$(go_test) -short -vet=off -timeout 40m -p 4 \
		./kv/cmd/tinykv ./scheduler/... ./raft/... $$(go list -e ./... | grep -vxF "$$(go list -e $(TOOL_LIBRARIES))")

install: modules ## put tinykv in GOBIN; make dist builds archives instead
	@echo "building the server; this takes a few minutes the first time"
	@go install $(with_commit) ./kv/cmd/tinykv
	@echo "installed $$(go list -f '{{.Target}}' ./kv/cmd/tinykv)"

dist: modules
	@GOFLAGS='$(GOFLAGS) $(with_commit)' sh .ci/dist

## Applications

sql: modules $(if $(TIDB),,bin/tidb-server) ## three stores with TiDB on top, and a SQL prompt | TIDB=path FLAGS='--servers 2'
	@go build $(with_commit) -v -o bin/tinykv ./kv/cmd/tinykv
	@./bin/tinykv sql --tidb-server '$(or $(TIDB),bin/tidb-server)' --prefer-addr 127.0.0.1:2379 $(FLAGS)

bin/tidb-server bin/tidb-lightning bin/br: kv/tests/tidb/go.mod kv/tests/tidb/build.sh
	@sh kv/tests/tidb/build.sh $(@F) bin

redis: ## a Redis server on the make play cluster | SCHEDULER=host:2379 ADDR=127.0.0.1:6380
	@$(call download,examples)
	@go build -C examples -o ../bin/redis ./redis
	@./bin/redis $(call given,SCHEDULER,-scheduler) $(call given,ADDR,-addr)

mongo: ## a MongoDB server on the make play cluster | SCHEDULER=host:2379 ADDR=127.0.0.1:27018
	@$(call download,examples)
	@go build -C examples -o ../bin/mongo ./mongo
	@./bin/mongo $(call given,SCHEDULER,-scheduler) $(call given,ADDR,-addr)

orders: modules ## an order system with and without transactions, under faults | SCHEDULER=host:2379
	@go build $(with_commit) -o bin/tinykv ./kv/cmd/tinykv
	@$(call download,examples)
	@go build -C examples -o ../bin/orders ./orders
	@./bin/orders $(call given,SCHEDULER,-scheduler)

## The course

project%: labs FORCE ## grade a stage; make project1 grades a whole project | RUN=TestName SEED=7 RACE=1
	@$(LABS) test $* $(call given,RUN,--run) $(call given,SEED,--seed) $(if $(RACE),--race)

update: labs ## bring new stages into a workspace: make update DIR=...
	@$(if $(DIR),,echo "specify a workspace: make update DIR=../my-tinykv" >&2; exit 1;) $(LABS) update --dir "$$DIR"

soak: labs ## run a stage with new seeds: make soak STAGE=2aa | SEEDS=10000 MINUTES=5 SEED=1 RUN=TestName
	@$(if $(STAGE),,echo "specify a stage: make soak STAGE=2aa" >&2; exit 1;) $(LABS) soak $(STAGE) $(if $(SEEDS),--seeds $(SEEDS)) $(if $(MINUTES),--minutes $(MINUTES)) \
		$(call given,SEED,--first) $(call given,RUN,--run)

replay: labs ## replay and explain a failed run: make replay FILE=...
	@$(LABS) replay $(if $(FILE),'$(FILE)')

hunt: labs ## find a planted bug from a failing run: make hunt STAGE=2ab | SEED=1 ANSWER=1
	@$(LABS) hunt $(STAGE) $(if $(SEED),--seed $(SEED)) $(if $(ANSWER),--answer)

## More

options: ## list all targets and options, also for Redis, MongoDB and SQL
	@awk -f labs/help.awk Makefile

contribute: ## list the checks, the long tests and the benchmarks
	@awk -f labs/help.awk .ci/checks.mk

include .ci/checks.mk

FORCE:
