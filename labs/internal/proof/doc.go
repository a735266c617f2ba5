// Package proof checks that the course is sound: the exercises can be solved, the tests are fair,
// and the handouts are accurate.
//
// The reference is the tree with all the solutions. The starter has stubs in their place, and a
// workspace is a student's copy of the starter. The table lists the stages (package course). A
// stub's doc comment is its contract. A helper is a declaration that only the solution needs, so
// the starter omits it. An outline adds the helpers as stubs. In an optimization (project 5), the
// stubs work but are slow, and tests compare their cost against a budget. A mutant is the solution
// with a deliberate bug.
//
// These checks run for each stage, in a copy of the reference:
//
//	table       the table lists exactly the Test functions of the stage's directory; each stub has a contract; except
//	            in project 1 and in optimizations, no stub is called by the stage's own functions alone
//	handout     the handout names each stub and has the usual sections and hints; what it names exists in the starter,
//	            and so does what the walkthroughs, the starter's comments and the graded tests' messages name
//	guided      each walkthrough belongs to a stub and changes only comments in a guided workspace
//	secret      no file of the stage's workspace contains the solution of one of the stage's functions
//	starter     the stages' packages pass go vet with stubs and compile with the outlines; runs once for all stages
//	red         with stubs for this stage alone, each of its tests fails at a stub; in an optimization, the slow stubs
//	            miss each budget and pass all other tests
//	empty       with functions that do nothing and return zero values, no test passes or hangs; not for project 5
//	first       the handout's first test needs only the functions that the handout names before that test
//	steps       a test that the handout promises after a step or a task needs only the functions up to that point;
//	            except in project 6, each task but the last ends with such a promise
//	green       on the reference, the stage's tests pass, and it costs what the tests with a budget say it costs
//	commands    in a workspace, each command in the handout does what the handout says
//	play        in a workspace where the stages up to this one are solved, make play prints what the handout shows
//	failures    in a workspace with up to three mutants, the failing run prints at most 60 lines; each path in them
//	            exists, and each command runs and shows the same failure
//
// go run ./labs/cmd/labs proof 1a --only red runs a single check.
//
// A handout's commands are the blocks that begin with ```sh. Each block runs as one script. A
// second word says what to expect:
//
//	```sh           it succeeds in a new workspace
//	```sh fails     it fails there
//	```sh done      it succeeds once the stage is solved
//	```sh shown     it is not run, because it is interactive or does not end
//
// A handout's make play sessions are the blocks that begin with ```console. Text after a prompt is
// input; the other lines are the expected output. In the output, … stands for a word, the rest of a
// line, or whole lines, and <200 and >200 stand for numbers. Extra words after the fence select the
// setup:
//
//	```console                 a cluster of three stores
//	```console badger          one store, on badger
//	```console with=NAME       with the optimization NAME turned on
//	```console mistake=NAME    with the stage's mutant NAME
//
// A session must also work for a slow typist, which --pause checks. Fail points help, because they
// wait. As a last resort, put the commands between the lines "$ make play <<END" and "END".
//
// Package mutant checks the graded tests: mutants must fail, and variants (correct programs with a
// different design) must pass. Package xref checks that the mutants and variants compile, and that
// the names used on all pages exist.
package proof
