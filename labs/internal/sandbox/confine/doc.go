// Package confine is the step between the sandbox and a test binary on Linux.
//
// A process can change only its own mounts, and Go runs no code between fork and exec. So the
// sandbox starts its own program again. This package's init function then confines that process,
// and replaces it with the test binary.
//
// The program's other initializers take longer than most tests, so this one must come first. Go
// initializes the first package, in the order of import paths, whose imports are ready. Nearly all
// packages wait for package unicode, which sorts last. So this package must not import it, even
// indirectly, as fmt, strings and golang.org/x/sys do.
package confine

// Env is the environment variable that makes a program confine itself and execute os.Args[0]. Its
// value is the directory to mount on /tmp, or "". Descriptor 3 must be a Landlock ruleset.
const Env = "LABS_GRADE_CONFINE"

// Probe is the value of Env that makes the program exit, with status 0 if it may mount.
const Probe = "probe"
