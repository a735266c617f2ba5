// The diagnostic HTTP requests that a store in a cluster serves on its status address. Package
// admin sends them.
//
//	POST /check?region=7            start a consistency check of region 7, which this store leads;
//	                                /status has the checksums
//	POST /faults/partition?store=2  with Config.Faults: cut the connection to store 2
//	POST /faults/heal?store=2       with Config.Faults: restore it
//	GET /fail, PUT /fail/NAME       with Config.Faults: list the fail points, set one's action (package failpoint)
//
// None of these requests changes a region, its members or its leader. A store makes such changes
// when the scheduler orders them (replicas.go).

package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"tinykv/kv/node/statusapi"
	"tinykv/kv/region"
)

func (s *replicatedStore) registerDiagnostics(page *http.ServeMux) {
	page.HandleFunc("POST /check", withID("region", s.CheckConsistency))
	if s.failPoints != nil { // only with Config.Faults
		s.failPoints.Register(page)
		cut := func(_ context.Context, id uint64) error {
			s.transport.Cut(id)
			return nil
		}
		heal := func(_ context.Context, id uint64) error {
			s.transport.Heal(id)
			return nil
		}
		page.HandleFunc("POST /faults/partition", withID("store", cut))
		page.HandleFunc("POST /faults/heal", withID("store", heal))
	}
}

// withID returns a handler that parses the named URL parameter as an id and passes it to handle.
// For example, withID("region", f) serves ?region=7.
func withID(name string, handle func(ctx context.Context, id uint64) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		id, err := strconv.ParseUint(r.FormValue(name), 10, 64)
		if err != nil {
			http.Error(w, fmt.Sprintf("specify a %[1]s: ?%[1]s=ID", name), http.StatusBadRequest)
			return
		}
		if err := handle(r.Context(), id); err != nil {
			http.Error(w, err.Error(), httpStatus(err))
			return
		}
		fmt.Fprintln(w, "ok")
	}
}

// httpStatus returns the HTTP status for an error: 503 if a retry may succeed, and 409 otherwise.
func httpStatus(err error) int {
	var (
		notLeader *region.NotLeaderError
		notFound  *region.NotFoundError
		busy      *region.BusyError
		changed   *region.EpochNotMatchError
	)
	switch {
	case errors.As(err, &notLeader), errors.As(err, &notFound), errors.As(err, &busy), errors.As(err, &changed):
		return http.StatusServiceUnavailable
	}
	return http.StatusConflict
}

// checksum returns the result of a region's last consistency check, or the zero value if there is
// none.
func (s *replicatedStore) checksum(regionID uint64) statusapi.Checksum {
	switch c := s.Checksum(regionID); {
	case c == nil:
		return statusapi.Checksum{}
	case c.Err != nil:
		return statusapi.Checksum{Index: c.Index, Error: c.Err.Error()}
	default:
		return statusapi.Checksum{Index: c.Index, Sum: fmt.Sprintf("%016x", c.Sum)}
	}
}
