package confine

import (
	"errors"
	"os"
	"strconv"
	"syscall"
)

// Package syscall lacks these numbers from Linux's headers.
const (
	sysLandlockRestrictSelf = 446
	prSetNoNewPrivs         = 38
	prCapAmbient            = 47
	prCapAmbientClearAll    = 4
)

const (
	sharedTmp = "/tmp"
	ruleset   = 3 // a file descriptor
)

// An init function stays on one thread, which is the one that Landlock restricts.
func init() {
	privateTmp, isSet := os.LookupEnv(Env)
	if !isSet {
		return
	}
	var err error
	if privateTmp == Probe {
		err = bind(sharedTmp, sharedTmp)
	} else {
		err = execConfined(privateTmp)
	}
	if err != nil {
		println("confine the test:", err.Error())
		os.Exit(2)
	}
	os.Exit(0)
}

// execConfined returns only if it fails.
func execConfined(privateTmp string) error {
	if privateTmp != "" {
		if err := replaceTmp(privateTmp, os.Getenv("TMPDIR"), os.Args[0]); err != nil {
			return err
		}
	}
	// Landlock requires an unprivileged thread to first give up the ability to gain privileges.
	err := errors.Join(call(syscall.SYS_PRCTL, prSetNoNewPrivs, 1), call(sysLandlockRestrictSelf, ruleset, 0),
		syscall.Close(ruleset), os.Unsetenv(Env))
	if err != nil {
		return err
	}
	return syscall.Exec(os.Args[0], os.Args, os.Environ())
}

// replaceTmp mounts a directory on /tmp (man 7 mount_namespaces). temp and the test binary keep
// their paths, even if they are in the real /tmp. Landlock forbids any further mounts.
func replaceTmp(private, temp, binary string) error {
	workingDir, err := os.Getwd()
	if err != nil {
		return err
	}
	// Once /tmp is covered, only a descriptor still leads to a file in it.
	var opened [2]string
	for i, name := range []string{temp, binary} {
		fd, err := syscall.Open(name, syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
		if err != nil {
			return &os.PathError{Op: "open", Path: name, Err: err}
		}
		opened[i] = "/proc/self/fd/" + strconv.Itoa(fd)
	}
	if err := bind(private, sharedTmp); err != nil {
		return err
	}
	if _, err := os.Stat(binary); errors.Is(err, os.ErrNotExist) {
		err := errors.Join(os.MkdirAll(temp, 0o755), os.WriteFile(binary, nil, 0o644),
			bind(opened[0], temp), bind(opened[1], binary), os.Chdir(workingDir))
		if err != nil {
			return err
		}
	}
	return call(syscall.SYS_PRCTL, prCapAmbient, prCapAmbientClearAll)
}

func bind(source, target string) error {
	return os.NewSyscallError("mount "+target, syscall.Mount(source, target, "", syscall.MS_BIND, ""))
}

func call(number, first, second uintptr) error {
	if _, _, errno := syscall.Syscall6(number, first, second, 0, 0, 0, 0); errno != 0 {
		return errno
	}
	return nil
}
