// Confinement with Landlock (Linux 5.13; man 7 landlock), which needs no privileges.
// This file writes the rules, and package confine applies them in the test's process.

package sandbox

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"tinykv/labs/internal/sandbox/confine"
)

const (
	mayReadFile = unix.LANDLOCK_ACCESS_FS_READ_FILE | unix.LANDLOCK_ACCESS_FS_EXECUTE
	mayRead     = mayReadFile | unix.LANDLOCK_ACCESS_FS_READ_DIR
	// A test must not create device files, because it could access the whole disk through one.
	mayWrite = ^uint64(unix.LANDLOCK_ACCESS_FS_MAKE_BLOCK | unix.LANDLOCK_ACCESS_FS_MAKE_CHAR)
)

// systemRights lets a program load its libraries and resolve localhost. /proc is omitted because it
// exposes other processes.
func systemRights() map[string]uint64 {
	rights := map[string]uint64{"/dev/null": mayReadFile | unix.LANDLOCK_ACCESS_FS_WRITE_FILE}
	for _, dir := range []string{"/bin", "/lib", "/lib64", "/usr/bin", "/usr/lib", "/usr/lib64", "/nix/store", "/sys"} {
		rights[dir] = mayRead
	}
	for _, file := range []string{
		"/etc/ld.so.cache", "/etc/hosts", "/etc/nsswitch.conf", "/etc/localtime", "/dev/urandom",
	} {
		rights[file] = mayReadFile
	}
	return rights
}

// landlockVersion returns the kernel's Landlock version, or 0 if Landlock is unavailable.
func landlockVersion() int {
	version, _, errno := unix.Syscall(unix.SYS_LANDLOCK_CREATE_RULESET, 0, 0, unix.LANDLOCK_CREATE_RULESET_VERSION)
	if errno != 0 {
		return 0
	}
	return int(version)
}

// CanConfine reports whether this system can isolate a test from other files. The first version of
// Landlock can't be used because it forbids moving a file to another directory.
func CanConfine() bool { return landlockVersion() >= 2 }

// HasPrivateTmp reports whether each confined test gets a /tmp of its own. Students write their
// logs there, but the real /tmp also holds hidden tests and other people's files. It needs user
// namespaces, which many containers forbid.
func HasPrivateTmp() bool { return canMount() }

var canMount = sync.OnceValue(func() bool {
	cmd := exec.Command(ownProgram)
	cmd.Env = []string{confine.Env + "=" + confine.Probe}
	cmd.SysProcAttr = &syscall.SysProcAttr{}
	ownMounts(cmd)
	return CanConfine() && cmd.Run() == nil
})

const ownProgram = "/proc/self/exe"

// ownMounts lets a command change its mounts without any effect on other processes.
func ownMounts(cmd *exec.Cmd) {
	attr := cmd.SysProcAttr
	attr.Cloneflags = unix.CLONE_NEWUSER | unix.CLONE_NEWNS
	attr.UidMappings = []syscall.SysProcIDMap{{ContainerID: os.Getuid(), HostID: os.Getuid(), Size: 1}}
	attr.GidMappings = []syscall.SysProcIDMap{{ContainerID: os.Getgid(), HostID: os.Getgid(), Size: 1}}
	attr.AmbientCaps = []uintptr{unix.CAP_SYS_ADMIN}
}

// confineTo changes cmd so that its process can write only under temp, and in a /tmp of its own if
// the system allows that. Otherwise it can read only its executable and the system libraries. The
// caller must close the ruleset once the process has started.
func confineTo(cmd *exec.Cmd, temp string) (ruleset *os.File, err error) {
	// Check now that the binary is executable. If package confine failed to execute it, that would
	// look like a test failure.
	if err := unix.Access(cmd.Path, unix.X_OK); err != nil {
		return nil, &os.PathError{Op: "fork/exec", Path: cmd.Path, Err: err}
	}
	rights := systemRights()
	rights[cmd.Path] = mayReadFile
	rights[temp] = mayWrite
	privateTmp := ""
	if HasPrivateTmp() {
		privateTmp = filepath.Join(temp, ".tmp")
		if err := os.Mkdir(privateTmp, 0o755); err != nil {
			return nil, err
		}
		rights[privateTmp] = mayWrite // once it is mounted, the rule for temp doesn't cover it
		ownMounts(cmd)
	}
	if ruleset, err = newRuleset(rights); err != nil {
		return nil, fmt.Errorf("confine the test: %w", err)
	}
	cmd.Path = ownProgram // cmd.Args[0] still names the test binary
	cmd.Env = append(cmd.Env, confine.Env+"="+privateTmp)
	cmd.ExtraFiles = []*os.File{ruleset}
	return ruleset, nil
}

// newRuleset returns a ruleset that allows only the given access to files. Paths that don't exist
// are skipped.
func newRuleset(rights map[string]uint64) (*os.File, error) {
	// A ruleset denies each kind of access in Handled_access_fs unless a rule allows it.
	// REFER is the highest access bit of version 2, so the mask has that bit and all lower ones.
	const allRightsOfVersion2 = unix.LANDLOCK_ACCESS_FS_REFER<<1 - 1
	attr := unix.LandlockRulesetAttr{Handled_access_fs: allRightsOfVersion2}
	version := landlockVersion()
	if version >= 3 {
		attr.Handled_access_fs |= unix.LANDLOCK_ACCESS_FS_TRUNCATE
	}
	if version >= 6 {
		attr.Scoped = unix.LANDLOCK_SCOPE_SIGNAL // no signals to processes outside the confinement
	}
	ruleset, _, errno := unix.Syscall(unix.SYS_LANDLOCK_CREATE_RULESET, uintptr(unsafe.Pointer(&attr)),
		unsafe.Sizeof(attr), 0)
	if errno != 0 {
		return nil, errno
	}
	file := os.NewFile(ruleset, "ruleset")

	for name, access := range rights {
		fd, err := unix.Open(name, unix.O_PATH|unix.O_CLOEXEC, 0)
		if err != nil {
			continue
		}
		defer unix.Close(fd)
		rule := unix.LandlockPathBeneathAttr{Allowed_access: access & attr.Handled_access_fs, Parent_fd: int32(fd)}
		_, _, errno := unix.Syscall6(unix.SYS_LANDLOCK_ADD_RULE, ruleset, unix.LANDLOCK_RULE_PATH_BENEATH,
			uintptr(unsafe.Pointer(&rule)), 0, 0, 0)
		if errno != 0 {
			return nil, errors.Join(fmt.Errorf("%s: %w", name, errno), file.Close())
		}
	}
	return file, nil
}
