// Only their owner can read the files that this program creates.

//go:build unix

package main

import "syscall"

// Libraries create most of a server's files, with modes that rely on the umask. A default ACL
// overrides it, so our own code also gives private modes to whatever holds data.
func init() { syscall.Umask(syscall.Umask(0o077) | 0o077) }
