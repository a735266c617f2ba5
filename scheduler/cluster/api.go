// API: which clients a cluster serves.

package cluster

import "errors"

// API says which clients a cluster serves, and therefore which keys its regions may start at. It is
// chosen when the cluster is created and never changes.
//
// Transactional clients decode region boundaries and fail if a boundary is not a key in the
// memcomparable encoding. So with TxnAPI, a region splits only at an encoded key. Most raw keys
// have no encoded key between them, so a cluster that holds only raw pairs splits far better with
// RawAPI.
type API string

// The APIs.
const (
	TxnAPI API = "txn" // regions start at encoded keys: raw pairs and transactions side by side
	RawAPI API = "raw" // regions start at any key: raw pairs only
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
