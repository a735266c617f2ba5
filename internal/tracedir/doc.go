// Package tracedir names the directory where a failed test leaves its traces and pictures.
//
// Tests write files there, and the grader collects them.
package tracedir
