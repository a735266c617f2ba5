// API: which clients a cluster is for.

package cluster

import "errors"

// API says which clients a cluster is for, and so at which keys its regions may begin. It is chosen
// when the cluster is created, and never changes.
//
// Transactional clients decode the boundaries of regions, and fail if a boundary is not a key in
// the memcomparable encoding. So with TxnAPI, a region splits only at an encoded key. Between most
// raw keys there is no encoded key. A cluster with only raw pairs therefore splits far better with
// RawAPI.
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
