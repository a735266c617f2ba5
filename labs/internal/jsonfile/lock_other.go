// On systems without flock, a lock doesn't exclude other processes.

//go:build !unix

package jsonfile

import "os"

func tryLock(*os.File) (bool, error) { return true, nil }
