// The status of a store and its replicas.

package statusapi

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"

	"tinykv/kv/security"
)

// Status is a store's response to GET /status.
type Status struct {
	Version   string         `json:"version"`
	Engine    string         `json:"engine"`
	DataDir   string         `json:"data_dir"`
	ClusterID uint64         `json:"cluster_id"`
	StoreID   uint64         `json:"store_id"`
	Store     string         `json:"store"`     // the address that clients dial
	Scheduler string         `json:"scheduler"` // one of the scheduler's addresses
	Status    string         `json:"status"`    // the address of the status page
	Regions   []RegionStatus `json:"regions"`
}

// RegionStatus is what a store knows about its replica of a region.
type RegionStatus struct {
	ID          uint64   `json:"id"`
	Peer        uint64   `json:"peer"`
	Stores      []uint64 `json:"stores"`             // stores whose replica is a voter
	Learners    []uint64 `json:"learners,omitempty"` // stores whose replica becomes a voter once it has the data
	LeaderStore uint64   `json:"leader_store"`       // 0: unknown
	Term        uint64   `json:"term"`
	Role        string   `json:"role"` // leader, follower, pre-candidate or candidate
	Committed   uint64   `json:"committed"`
	Applied     uint64   `json:"applied"`
	Truncated   uint64   `json:"truncated"`            // the log begins after this index
	Last        uint64   `json:"last"`                 // the index of the last entry in the log
	Installing  bool     `json:"installing,omitempty"` // the replica is installing a snapshot

	Checksum Checksum `json:"checksum,omitzero"`

	// Only the leader sets Size and Keys. Both are estimates.
	Size uint64 `json:"size,omitempty"` // bytes
	Keys uint64 `json:"keys,omitempty"`
}

// Checksum is the result of the last consistency check on one replica.
type Checksum struct {
	Index uint64 `json:"index"`           // the log index at which the checksum was computed
	Sum   string `json:"sum,omitempty"`   // hexadecimal
	Error string `json:"error,omitempty"` // why the data could not be read
}

// getTimeout is the time limit for Get, since the store may be paused or busy.
const getTimeout = 10 * time.Second

// Get requests a store's status from its status address, host:port. tls is nil for a plaintext
// connection. The caller may retry after any error.
func Get(ctx context.Context, tls *security.TLS, addr string) (Status, error) {
	return GetVia(ctx, tls.Transport(), tls.Scheme(), addr)
}

// GetVia is like Get but uses the given transport. scheme is "http" or "https".
func GetVia(ctx context.Context, transport http.RoundTripper, scheme, addr string) (Status, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+"://"+addr+"/status", nil)
	if err != nil {
		return Status{}, err
	}
	client := http.Client{Transport: transport, Timeout: getTimeout}
	response, err := client.Do(request)
	if err != nil {
		return Status{}, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		reason, _ := io.ReadAll(io.LimitReader(response.Body, 1<<10))
		return Status{}, fmt.Errorf("%s returned no status: %s", addr, bytes.TrimSpace(reason))
	}
	var status Status
	err = json.NewDecoder(response.Body).Decode(&status)
	return status, err
}
