// Package tracedir names the directory where a failed test leaves its traces and pictures.
//
// Tests write there, and the grader collects the files from there.
package tracedir
