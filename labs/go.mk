# How we run Go. The Makefile of the clone and that of a workspace both begin with this file.

LABS = ./bin/labs

# The newest Go that this release was tested with. A later one may not compile our dependencies.
NEWEST_GO = 1.27.5

# If the installed Go is later than that, it fetches that version and hands over to it.
ifeq ($(GOTOOLCHAIN),)
export GOTOOLCHAIN := $(shell sh labs/go.sh toolchain $(NEWEST_GO))
endif

# Every command builds with the same flags, so nothing is compiled twice. Trimmed paths let clones and workspaces share
# one build cache. Without -buildvcs=false a build fails if git refuses the folder, as it does that of another user.
export GOFLAGS := $(filter-out -trimpath -mod=% -buildvcs%,$(GOFLAGS)) -trimpath -buildvcs=false

# Neither a go.work above this folder nor a setting for older projects is about us.
export GOWORK = off
export GO111MODULE = on

# download fetches what the module in a folder needs. If it can't, it says in one line what to do.
download = sh labs/go.sh download $(1)

# select_tests sets the shell variable run to the -run pattern for RUN in the packages $(1), or fails.
select_tests = run=$$(sh '$(CURDIR)/labs/go.sh' pattern '$(RUN)' $(1))

# go_test is like go test, but fails if no test runs.
go_test = sh '$(CURDIR)/labs/go-test.sh'

# A test that ignores a flag misleads: without RACE=1 it finds no race. So a command refuses each of these
# flags unless the first line of its rule, from which the list of commands is made, shows that flag.
test_flags = STAGE PKG RUN RUNS SEED SEEDS MINUTES RACE BENCH SHORT
typed_flags = $(foreach flag,$(test_flags),$(if $(filter command line,$(origin $(flag))),$(flag)))
rule_of = $(shell grep -hE '^$(if $(filter project%,$(1)),project%,$(1)(/$(NAME))?):' Makefile $(wildcard .ci/checks.mk))
rules = $(foreach goal,$(MAKECMDGOALS),$(call rule_of,$(goal)))
$(foreach flag,$(typed_flags),$(if $(rules),$(if $(filter $(flag)=%,$(rules)),, \
	$(error make $(MAKECMDGOALS) does not take $(flag). Run make to list the flags))))

.PHONY: modules labs

modules:
	@$(call download,.)

# labs is built rather than run by go run, which would add "exit status 1" to every failed test.
labs: modules
	@[ -x $(LABS) ] || echo "building the course tools; this takes a minute or two the first time" >&2
	@go build -o $(LABS) ./labs/cmd/labs
