// Package prerequisite ends a test that needs a program or a permission which the machine lacks.
// On a contributor's machine the test is skipped. In CI it fails, because a test that is skipped
// there would never run, and the result would not show it.
//
//	if _, err := exec.LookPath("chromium"); err != nil {
//		prerequisite.Missing(t, "needs Chromium: install the chromium package")
//	}
//
// Time is a prerequisite too. A plain go test ./... should end within minutes, so it skips the
// tests that call [Long].
package prerequisite
