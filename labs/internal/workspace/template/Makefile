# The course commands. Run `make` with no arguments to list them.

include labs/go.mk

# need stops a command with a usage message if STAGE isn't set.
need = $(if $(STAGE),,echo "specify a stage: make $(1)" >&2; exit 1;)

# given passes a variable as a flag, but only if set on the command line, since SEED may be in the environment.
given = $(if $(filter command line,$(origin $(1))),$(2) '$($(1))')

# graded lists the stages whose tests are in PKG. code selects the same code for those tests as make project does.
graded = $(if $(PKG),$(shell GOWORK=off GOFLAGS='$(GOFLAGS)' go list -e $(PKG) | sed -nE 's|.*labs/tests/([0-9][a-z]+)$$|\1|p; s|.*labs/together$$|all|p'))
one_stage = $(if $(word 2,$(1)),$(error PKG matches tests from several stages: specify one),$(1))
code = $(or $(call given,STAGE),$(call one_stage,$(graded)),--current)

# idle lists the stages and projects that make play doesn't run. A standalone store doesn't use Raft.
badger = $(filter badger,$(ENGINE))
standalone = $(or $(badger),$(filter 1,$(STORES)))
idle = $(if $(badger),,1a) $(if $(standalone),2 3a 3b 5) $(if $(findstring async-apply,$(WITH)),,5d) 6

.DEFAULT_GOAL := help
.PHONY: help play sql unit debug test status read book watch study soak replay scenes hunt hint outline compare solution catchup update \
	submit overlay raftkv balance FORCE

help:
	@awk -v stage={{.First.ID}} -f labs/help.awk Makefile

## Start here

read: labs ## a handout: make read STAGE={{.First.ID}}; provided code: STAGE={{.First.ID}}.code | ANSWERS=1 STAGE=put|split|transaction
	@$(call need,read STAGE={{.First.ID}}) $(LABS) read $(STAGE) $(if $(ANSWERS),--answers)

project%: labs FORCE ## grade a stage; make project{{.First.Project}} grades the whole project | RUN=TestName SEED=7 RACE=1
	@$(LABS) test $* $(call given,RUN,--run) $(call given,SEED,--seed) $(if $(RACE),--race)

status: labs ## points per stage, and what is not implemented | STAGE=2aa
	@$(LABS) status $(STAGE)

# Without the segmented log, the stores use the log that you implement in stage 2ba.
play: labs ## run your code on three stores that you can kill | ENGINE=badger WITH=async-apply
	@[ -x bin/tinykv ] || echo "building the server; this takes a few minutes the first time"
	@overlay=$$($(LABS) overlay --idle '$(idle)') && go build -overlay="$$overlay" -o bin/tinykv ./kv/cmd/tinykv
	@./bin/tinykv play --log-dir .labs/play --without segmented-log $(if $(STORES),--stores $(STORES)) $(if $(ENGINE),--engine $(ENGINE)) $(if $(WITH),--with $(WITH))

sql: labs $(if $(TIDB),,bin/tidb-server) ## run TiDB on your code, with a SQL prompt | TIDB=path
	@overlay=$$($(LABS) overlay --idle '1a 4d 5d 6') && go build -overlay="$$overlay" -o bin/tinykv ./kv/cmd/tinykv
	@./bin/tinykv sql --tidb-server '$(or $(TIDB),bin/tidb-server)' --log-dir .labs/play --without segmented-log $(FLAGS)

bin/tidb-server: kv/tests/tidb/go.mod
	@sh kv/tests/tidb/build.sh $(@F) bin

book: labs ## read the guide and the handouts in a browser | EXPORT=site ADDR=127.0.0.1:8081
	@$(LABS) book $(call given,ADDR,--addr) $(call given,EXPORT,--export)

## When you are stuck

hint: labs ## a nudge: make hint STAGE={{.First.ID}}, then STAGE={{.First.ID}}.1 | TIER=2
	@$(call need,hint STAGE={{.First.ID}}) $(LABS) hint $(STAGE) $(if $(TIER),--tier $(TIER))

scenes: labs ## the handout's figures on your code: make scenes STAGE=2ab | FILE=mine.txt SHORT=1
	@$(if $(FILE),,$(call need,scenes STAGE=2ab)) $(LABS) scenes '$(or $(FILE),$(STAGE))' $(if $(SHORT),--short)

watch: labs ## grade a stage whenever you save: make watch STAGE={{.First.ID}} | RUN=TestName
	@$(call need,watch STAGE={{.First.ID}}) $(LABS) watch $(STAGE) $(call given,RUN,--run)

unit: labs ## run Go tests, yours too: make unit PKG=./raft | RUN=TestMine BENCH=. SEED=7 RACE=1 STAGE=2ab
	@$(if $(PKG),,echo "specify a package: make unit PKG=./raft" >&2; exit 1;) \
		$(call select_tests,$(PKG)) && overlay=$$($(LABS) overlay $(code)) && \
		$(if $(RUN),$(go_test) -v -run "$$run",go test) -overlay="$$overlay" $(if $(RACE),-race) $(call given,BENCH,-bench) $(PKG) $(call given,SEED,-seed)

debug: labs ## stop at breakpoints: make debug PKG=./raft RUN=TestMine | SEED=7 STAGE=2ab
	@$(if $(and $(PKG),$(RUN)),,echo "specify a test: make debug PKG=./raft RUN=TestMine" >&2; exit 1;) \
		PATH="$$PATH:$$(go env GOPATH)/bin"; \
		command -v dlv >/dev/null || { echo "install Delve: go install github.com/go-delve/delve/cmd/dlv@latest" >&2; exit 1; }; \
		$(call select_tests,$(PKG)) && overlay=$$($(LABS) overlay $(code)) && \
		dlv test $(PKG) --build-flags="-trimpath=false -overlay=$$overlay" -- -test.run "$$run" $(call given,SEED,-seed)

outline: labs ## add the reference's helpers as stubs: make outline STAGE=2aa
	@$(call need,outline STAGE=2aa) $(LABS) outline $(STAGE)

solution: labs ## copy in the reference solution: make solution STAGE={{.First.ID}}
	@$(call need,solution STAGE={{.First.ID}}) $(LABS) solution $(STAGE)

catchup: labs ## the same for unfinished earlier stages: make catchup STAGE={{.Second.ID}} | ALL=1
	@$(call need,catchup STAGE={{.Second.ID}}) $(LABS) catchup $(STAGE) $(if $(ALL),--all)

## Going further

compare: labs ## your functions beside the reference's: make compare STAGE={{.First.ID}}
	@$(call need,compare STAGE={{.First.ID}}) $(LABS) compare $(STAGE)

test: labs ## grade all stages in this workspace
	@$(LABS) test

submit: labs ## write submission.zip, the file to hand in for a class
	@$(LABS) submit

soak: labs ## run new seeds: make soak STAGE=2aa, or STAGE=all | SEEDS=10000 MINUTES=5 SEED=1 RUN=TestName
	@$(call need,soak STAGE=2aa) $(LABS) soak $(STAGE) $(if $(SEEDS),--seeds $(SEEDS)) $(if $(MINUTES),--minutes $(MINUTES)) \
		$(call given,SEED,--first) $(call given,RUN,--run)

replay: labs ## replay and explain a failed run: make replay FILE=...
	@$(LABS) replay $(if $(FILE),'$(FILE)')

hunt: labs ## find a planted bug from a failing run: make hunt STAGE=2ab | SEED=1 ANSWER=1
	@$(LABS) hunt $(STAGE) $(if $(SEED),--seed $(SEED)) $(if $(ANSWER),--answer)

# Some systems set NAME in the environment.
study: labs ## measure each optimization's benefits and costs | NAME=pipelining FLAGS='--disk 5ms'
	@$(LABS) study $(if $(filter command line,$(origin NAME)),$(NAME)) $(FLAGS)

raftkv: modules ## build bin/raftkv, a key-value service on your Raft from 6a
	@go build -o bin/raftkv ./labs/textbook/raftkv

balance: labs ## simulate a few hours of your 3cb scheduler | FLAGS='--svg mine.svg'
	@overlay=$$($(LABS) overlay --idle '1 2 3a 3b 4 5 6') && go run -overlay="$$overlay" ./scheduler/sim $(FLAGS)

overlay: labs ## print the file that an editor's debugger needs | STAGE=2ab
	@$(LABS) overlay $(code)

update: ## bring in new stages from a clone: make update FROM=../tinykv
	@$(if $(FROM),,echo "specify your TinyKV clone: make update FROM=../tinykv" >&2; exit 1;) \
		$(MAKE) --no-print-directory -C '$(FROM)' update DIR='$(CURDIR)'

FORCE:
