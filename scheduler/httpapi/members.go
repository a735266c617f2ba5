// The endpoints that describe the scheduler group: its members and its leader.

package httpapi

import (
	"errors"
	"net/http"
	"strings"

	"google.golang.org/grpc/status"

	"tinykv/proto/pdpb"
	"tinykv/scheduler/server"
)

func ping(*http.Request) (any, error) { return "ok", nil }

// getMembers calls the scheduler's GetMembers gRPC method. Errors contain only the message, not the
// gRPC status code.
func (a *api) getMembers(r *http.Request) (*pdpb.GetMembersResponse, error) {
	res, err := a.server.GetMembers(r.Context(), &pdpb.GetMembersRequest{})
	if err != nil {
		return nil, errors.New(status.Convert(err).Message())
	}
	return res, nil
}

func (a *api) members(r *http.Request) (any, error) { return a.getMembers(r) }

func (a *api) leader(r *http.Request) (any, error) {
	res, err := a.getMembers(r)
	if err == nil && res.GetLeader() == nil {
		err = server.ErrNotLeader
	}
	return res.GetLeader(), err
}

// otherLeader returns the leader's URL for a redirect. It returns false if there is no leader. It
// also returns false if r was sent to that same URL, because the redirect would loop. This happens
// when this scheduler has just been elected and is still loading its records.
func (a *api) otherLeader(r *http.Request) (string, bool) {
	res, _ := a.getMembers(r) // nil on error
	urls := res.GetLeader().GetClientUrls()
	if len(urls) == 0 {
		return "", false
	}
	sentToLeader := strings.HasSuffix(urls[0], "//"+r.Host)
	return urls[0], !sentToLeader
}
