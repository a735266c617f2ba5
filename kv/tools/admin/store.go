// One store: its status, and commands to it.

package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"tinykv/kv/sys/security"
)

// Status is the answer of a store to GET /status.
type Status struct {
	Version   string         `json:"version"`
	Engine    string         `json:"engine"`
	DataDir   string         `json:"data_dir"`
	ClusterID uint64         `json:"cluster_id"`
	StoreID   uint64         `json:"store_id"`
	Store     string         `json:"store"`
	Scheduler string         `json:"scheduler"`
	Status    string         `json:"status"`
	Regions   []RegionStatus `json:"regions"`
}

// RegionStatus is what a store knows of its replica of a region.
type RegionStatus struct {
	ID          uint64   `json:"id"`
	Peer        uint64   `json:"peer"`
	Stores      []uint64 `json:"stores"`             // stores whose replica is a voter
	Learners    []uint64 `json:"learners,omitempty"` // stores whose replica gets a vote when it has the data
	LeaderStore uint64   `json:"leader_store"`       // 0: unknown
	Term        uint64   `json:"term"`
	Applied     uint64   `json:"applied"`
	Truncated   uint64   `json:"truncated"` // the log begins after this index
	Last        uint64   `json:"last"`
	Installing  bool     `json:"installing,omitempty"` // the replica is installing a snapshot

	Checksum Checksum `json:"checksum,omitzero"`

	// Size and Keys are estimates of the leader; other replicas have none.
	Size uint64 `json:"size,omitempty"` // bytes
	Keys uint64 `json:"keys,omitempty"`
}

// HasApplied reports whether the store's replica of a region has applied the log up to an index.
func (s Status) HasApplied(regionID, index uint64) bool {
	return slices.ContainsFunc(s.Regions, func(r RegionStatus) bool {
		return r.ID == regionID && !r.Installing && r.Applied >= index
	})
}

// storeLimit bounds a call to a store, which may be paused or busy.
const storeLimit = 10 * time.Second

// ErrRetry : the store does not respond, or can't do it at present. Another store may lead the region now, or another change is in
// progress.
var ErrRetry = errors.New("try again")

// StoreStatus requests the status of a store from its status address.
func StoreStatus(ctx context.Context, tls *security.TLS, addr string) (status Status, err error) {
	err = call(ctx, tls, http.MethodGet, addr+"/status", func(body io.Reader) error { return json.NewDecoder(body).Decode(&status) })
	return status, err
}

// Command sends a command such as "/peers/add" to a status address. Errors: ErrRetry; otherwise the text says what is wrong.
func Command(ctx context.Context, tls *security.TLS, addr, path string, args url.Values) error {
	return call(ctx, tls, http.MethodPost, addr+path+"?"+args.Encode(), func(io.Reader) error { return nil })
}

func call(ctx context.Context, tls *security.TLS, method, target string, read func(io.Reader) error) error {
	ctx, cancel := context.WithTimeout(ctx, storeLimit)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, tls.Scheme()+"://"+target, nil)
	if err != nil {
		return err
	}
	resp, err := (&http.Client{Transport: tls.Transport()}).Do(req)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrRetry, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusOK {
		return read(resp.Body)
	}
	line, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<10))
	text := strings.TrimSpace(string(line))
	if resp.StatusCode == http.StatusServiceUnavailable {
		return fmt.Errorf("%w: %s", ErrRetry, text)
	}
	return errors.New(text)
}
