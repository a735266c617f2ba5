// Package regionpb converts between the values of package region and protobuf messages. Servers and
// clients use it at the network boundary. All other code works with the values.
//
// It doesn't convert the roles of peers, because region.Peer has no role.
package regionpb

import (
	"strings"

	"tinykv/kv/region"
	"tinykv/proto/kvrpcpb"
	"tinykv/proto/metapb"
)

// FromRegion converts a region to a message. It shares the bytes of the keys with r.
func FromRegion(r region.Region) *metapb.Region {
	m := &metapb.Region{
		Id: r.ID, StartKey: r.Range.Start, EndKey: r.Range.End, RegionEpoch: FromEpoch(r.Epoch),
		Peers: make([]*metapb.Peer, 0, len(r.Peers)),
	}
	for _, p := range r.Peers {
		m.Peers = append(m.Peers, FromPeer(p))
	}
	return m
}

// ToRegion converts a message to a region. It shares the bytes of the keys with m. A nil message
// gives the zero value; nothing is validated.
func ToRegion(m *metapb.Region) region.Region {
	r := region.Region{
		ID:    m.GetId(),
		Range: region.Range{Start: m.GetStartKey(), End: m.GetEndKey()},
		Epoch: ToEpoch(m.GetRegionEpoch()),
	}
	for _, p := range m.GetPeers() {
		r.Peers = append(r.Peers, ToPeer(p))
	}
	return r
}

// FromEpoch converts an epoch to a message.
func FromEpoch(e region.Epoch) *metapb.RegionEpoch {
	return &metapb.RegionEpoch{ConfVer: e.ConfVer, Version: e.Version}
}

// ToEpoch converts a message to an epoch. A nil message gives the zero Epoch.
func ToEpoch(m *metapb.RegionEpoch) region.Epoch {
	return region.Epoch{ConfVer: m.GetConfVer(), Version: m.GetVersion()}
}

// FromPeer converts a peer to a message. The zero Peer gives nil, which means "no leader" on the
// wire.
func FromPeer(p region.Peer) *metapb.Peer {
	if p == (region.Peer{}) {
		return nil
	}
	return &metapb.Peer{Id: p.ID, StoreId: p.StoreID}
}

// ToPeer converts a message to a peer. A nil message gives the zero Peer.
func ToPeer(m *metapb.Peer) region.Peer {
	return region.Peer{ID: m.GetId(), StoreID: m.GetStoreId()}
}

// CheckContext makes the checks of a request's context that don't depend on the state of the
// region. All storages call it, so that they refuse the same requests. The errors are:
//   - region.APIVersionError if the request uses version 2 of the API.
//   - region.NotFoundError if the request names no region.
//   - region.MissingEpochError if the request has no epoch.
func CheckContext(rc *kvrpcpb.Context) error {
	switch {
	case rc.GetApiVersion() == kvrpcpb.APIVersion_V2:
		return &region.APIVersionError{Requested: rc.GetApiVersion().String()}
	case rc.GetRegionId() == 0:
		return &region.NotFoundError{}
	case ToEpoch(rc.GetRegionEpoch()) == region.Epoch{}:
		return &region.MissingEpochError{RegionID: rc.GetRegionId()}
	}
	return nil
}

// undeterminedMark begins the error string of a write whose outcome is unknown. The public protocol
// has no error type for that. An untyped region error would make TiKV's client send the write
// again. An error string makes the client give up and return the error to its user, as it should.
const undeterminedMark = "undetermined: "

// FromUndetermined returns the error string of a write that may or may not take effect.
func FromUndetermined(e *region.UndeterminedError) string { return undeterminedMark + e.Error() }

// IsUndetermined reports whether an error string says that the write may or may not take effect.
func IsUndetermined(text string) bool { return strings.HasPrefix(text, undeterminedMark) }

// KnowsUndetermined is the request_source of a prewrite or a commit whose client takes no other
// error for a rollback than those that prove one. Such a client gets every error in words. Other
// clients get no response if an error leaves the outcome of their transaction open.
//
// Such a client also lets each async commit fall back to two phases, even without max_commit_ts.
const KnowsUndetermined = "tinykv"

// StreamDrained is the message of the gRPC status Unavailable with which a stopping store ends a
// BatchCommands stream. The store has responded to every request that it has begun, and will begin
// no other. So a client may send the remaining requests again, even raw writes. The exception is an
// undetermined commit of an old client of TiKV, whose response the store loses on purpose.
const StreamDrained = "the store is stopping, and has not begun the requests without a response"
