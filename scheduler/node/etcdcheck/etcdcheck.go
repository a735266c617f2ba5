// What all checks share.

package etcdcheck

import (
	"errors"
	"fmt"

	"go.etcd.io/etcd/server/v3/etcdserver"
)

var errStopping = errors.New("this scheduler is stopping")

// CorruptError says which of etcd's data is corrupt, and how that shows.
type CorruptError struct {
	What  string // "log" or "database"
	Dir   string
	Cause string
}

func (e *CorruptError) Error() string {
	return fmt.Sprintf("the %s in %s is corrupt (%s)", e.What, e.Dir, e.Cause)
}

// WhileOpen calls read unless etcd is stopping, and reports whether it did. etcd stops itself when
// it learns that this member has been removed, and reading its closed database would panic.
func WhileOpen(etcd *etcdserver.EtcdServer, read func()) (called bool) {
	done := make(chan struct{})
	etcd.GoAttach(func() { // etcd keeps its database open until this function returns
		defer close(done)
		read()
		called = true
	})
	select {
	case <-done:
	case <-etcd.StopNotify():
	}
	return called
}
