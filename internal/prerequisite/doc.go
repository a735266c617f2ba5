// Package prerequisite ends a test that needs a program or permission the machine doesn't have. On
// a contributor's machine the test is skipped. In CI it fails, because a test skipped there would
// never run, and the results wouldn't show that.
//
//	if _, err := exec.LookPath("chromium"); err != nil {
//		prerequisite.Missing(t, "needs Chromium: install the chromium package")
//	}
//
// Time is a prerequisite too. A plain go test ./... should finish within minutes, so it skips tests
// that call [Long].
package prerequisite
