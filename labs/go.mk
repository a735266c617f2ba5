# How we run Go. The Makefiles in the clone and in a workspace both include this file first.

LABS = ./bin/labs

# The newest Go version this release was tested with. Later ones might not compile our dependencies.
NEWEST_GO = 1.27.5

# If the installed Go is newer than NEWEST_GO, it downloads that version and switches to it.
ifeq ($(GOTOOLCHAIN),)
export GOTOOLCHAIN := $(shell sh labs/go.sh toolchain $(NEWEST_GO))
endif

# Every command builds with the same flags, so nothing is compiled twice. Trimmed paths let clones and workspaces share
# one build cache. Without -buildvcs=false, a build fails if git rejects the directory, as it does when another user
# owns it.
export GOFLAGS := $(filter-out -trimpath -mod=% -buildvcs%,$(GOFLAGS)) -trimpath -buildvcs=false

# Ignore any go.work in a parent directory, and any setting meant for older projects.
export GOWORK = off
export GO111MODULE = on

# download fetches the dependencies of the module in a directory. If it can't, it prints one line saying what to do.
download = sh labs/go.sh download $(1)

# select_tests sets the shell variable run to the -run pattern for RUN in the packages $(1), or fails.
select_tests = run=$$(sh '$(CURDIR)/labs/go.sh' pattern '$(RUN)' $(1))

# go_test is like go test, but fails if no tests run.
go_test = sh '$(CURDIR)/labs/go-test.sh'

# Ignoring a flag is misleading: without RACE=1, a test finds no races. So a command rejects any of these flags that
# isn't on the first line of its rule, the line used to generate the command list.
test_flags = STAGE PKG RUN RUNS SEED SEEDS MINUTES RACE BENCH SHORT
typed_flags = $(foreach flag,$(test_flags),$(if $(filter command line,$(origin $(flag))),$(flag)))
rule_of = $(shell grep -hE '^$(if $(filter project%,$(1)),project%,$(1)(/$(NAME))?):' Makefile $(wildcard .ci/checks.mk))
rules = $(foreach goal,$(MAKECMDGOALS),$(call rule_of,$(goal)))
$(foreach flag,$(typed_flags),$(if $(rules),$(if $(filter $(flag)=%,$(rules)),, \
	$(error make $(MAKECMDGOALS) does not take $(flag). Run make to list the flags))))

.PHONY: modules labs

modules:
	@$(call download,.)

# Build labs instead of using go run, which would add "exit status 1" to every test failure. Asking go whether labs is up
# to date takes as long as compiling an exercise, so make asks only if a file is newer. labs imports no exercise.
labs:
	@[ -x $(LABS) ] && [ -z "$$(find go.mod internal labs -path labs/textbook -prune -o -newer $(LABS) -print)" ] || { \
		$(call download,.) || exit; \
		[ -x $(LABS) ] || echo "building the course tools; this takes a minute or two the first time" >&2; \
		go build -o $(LABS) ./labs/cmd/labs && touch -c $(LABS); }
