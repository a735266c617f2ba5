// API: which clients a cluster is for.

package cluster

import "errors"

// API says at which keys the regions of a cluster begin. It is chosen when the cluster is created,
// and never changes.
//
// Transactional clients decode the boundaries of regions, and fail if a boundary is not an encoded
// key. Between most raw keys there is no encoded key, so a cluster with only raw pairs splits far
// better with RawAPI.
type API string

// The APIs.
const (
	TxnAPI API = "txn" // regions begin at encoded keys: raw pairs and transactions, side by side
	RawAPI API = "raw" // regions begin at any keys: raw pairs only
)

// Set implements pflag.Value.
func (a *API) Set(text string) error {
	if api := API(text); api != TxnAPI && api != RawAPI {
		return errors.New("use txn or raw")
	}
	*a = API(text)
	return nil
}

// String implements pflag.Value.
func (a *API) String() string { return string(*a) }

// Type implements pflag.Value.
func (*API) Type() string { return "API" }
