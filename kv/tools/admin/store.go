// One store: its status, and requests over HTTP.

package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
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
	Role        string   `json:"role"` // leader, follower, pre-candidate or candidate
	Committed   uint64   `json:"committed"`
	Applied     uint64   `json:"applied"`
	Truncated   uint64   `json:"truncated"` // the log begins after this index
	Last        uint64   `json:"last"`
	Installing  bool     `json:"installing,omitempty"` // the replica is installing a snapshot

	Checksum Checksum `json:"checksum,omitzero"`

	// Size and Keys are estimates of the leader; other replicas have none.
	Size uint64 `json:"size,omitempty"` // bytes
	Keys uint64 `json:"keys,omitempty"`
}

// callLimit bounds a request to a store or a scheduler, which may be paused or busy.
const callLimit = 10 * time.Second

// ErrRetry : the store or the scheduler does not respond, or can't do it at present.
var ErrRetry = errors.New("try again")

var errNotFound = errors.New("not found")

// StoreStatus requests the status of a store from its status address.
func StoreStatus(ctx context.Context, tls *security.TLS, addr string) (status Status, err error) {
	err = call(ctx, tls, http.MethodGet, addr+"/status", nil, func(body io.Reader) error { return json.NewDecoder(body).Decode(&status) })
	return status, err
}

// Command posts a request such as "/check" to an address. Errors: ErrRetry; otherwise the text says what is wrong.
func Command(ctx context.Context, tls *security.TLS, addr, path string, args url.Values) error {
	return call(ctx, tls, http.MethodPost, addr+path+"?"+args.Encode(), nil, ignoreBody)
}

func ignoreBody(io.Reader) error { return nil }

// call sends a request, and passes the body of a successful response to read.
func call(ctx context.Context, tls *security.TLS, method, target string, body io.Reader, read func(io.Reader) error) error {
	return callVia(ctx, tls.Transport(), method, tls.Scheme()+"://"+target, body, read)
}

func callVia(ctx context.Context, transport http.RoundTripper, method, url string, body io.Reader, read func(io.Reader) error) error {
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, url, body)
	if err != nil {
		return err
	}
	resp, err := (&http.Client{Transport: transport}).Do(req)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrRetry, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusOK {
		return read(resp.Body)
	}
	line, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<10))
	text := strings.TrimSpace(string(line))
	_ = json.Unmarshal(line, &text) // a scheduler sends a JSON string, a store plain text
	switch resp.StatusCode {
	case http.StatusServiceUnavailable:
		return fmt.Errorf("%w: %s", ErrRetry, text)
	case http.StatusNotFound:
		return fmt.Errorf("%w: %s", errNotFound, text)
	}
	return errors.New(text)
}
