// Tests with a hung scheduler, which accepts calls but never responds. They run in virtual time.

package client_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/sys/virtualtime"
	"tinykv/proto/pdpb"
	"tinykv/scheduler/client"
)

// member is one of two fake schedulers, pd1 and pd2. pd1 leads at first and stops responding at the
// time in the hangs field. pd2 keeps naming pd1 as the leader until the time in the elected field,
// and then names itself.
type member struct {
	pdpb.UnimplementedPDServer
	url            string
	hangs, elected time.Time
}

// hang blocks until ctx is done if m is pd1 and the time in m.hangs has been reached.
func (m member) hang(ctx context.Context) {
	if m.url == "http://pd1:2379" && !time.Now().Before(m.hangs) {
		<-ctx.Done()
	}
}

func (m member) GetMembers(ctx context.Context, r *pdpb.GetMembersRequest) (*pdpb.GetMembersResponse, error) {
	m.hang(ctx)
	if time.Now().Before(m.elected) {
		return leads{url: "http://pd1:2379"}.GetMembers(ctx, r)
	}
	return leads{url: "http://pd2:2379"}.GetMembers(ctx, r)
}

func (m member) AllocID(ctx context.Context, _ *pdpb.AllocIDRequest) (*pdpb.AllocIDResponse, error) {
	m.hang(ctx)
	return &pdpb.AllocIDResponse{Id: 1}, ctx.Err()
}

func (m member) Tso(stream pdpb.PD_TsoServer) error {
	for {
		req, err := stream.Recv()
		m.hang(stream.Context())
		if err != nil || stream.Context().Err() != nil {
			return err
		}
		res := &pdpb.TsoResponse{Count: req.GetCount(), Timestamp: &pdpb.Timestamp{Physical: 1, Logical: 1000}}
		if err := stream.Send(res); err != nil {
			return err
		}
	}
}

// The test runs checkFailover for a unary call and for the timestamp stream, with a short and a
// long deadline, and with many different delays between the hang and the election.
func TestClientLeavesAHangingScheduler(t *testing.T) {
	for name, call := range map[string]func(context.Context, *client.Client) error{
		"id":        func(ctx context.Context, c *client.Client) error { _, err := c.AllocID(ctx); return err },
		"timestamp": func(ctx context.Context, c *client.Client) error { _, err := c.Timestamp(ctx); return err },
	} {
		for _, deadline := range []time.Duration{time.Second, 20 * time.Second} {
			for election := 100 * time.Millisecond; election < 10*time.Second; election += 700 * time.Millisecond {
				t.Run(fmt.Sprintf("%s, deadline %v, election after %v", name, deadline, election), func(t *testing.T) {
					virtualtime.Test(t, func(t *testing.T) {
						checkFailover(t, call, deadline, election)
					})
				})
			}
		}
	}
}

// checkFailover makes the leader hang and retries a call with a deadline until the call succeeds.
// election is the time from the hang until the next leader is elected. The call must succeed within
// a second after that election.
func checkFailover(t *testing.T, call func(context.Context, *client.Client) error, deadline, election time.Duration) {
	n := newNetwork()
	hangs := time.Now().Add(time.Second)
	elected := hangs.Add(election)
	for _, addr := range []string{"pd1:2379", "pd2:2379"} {
		n.fake(t, addr, member{url: "http://" + addr, hangs: hangs, elected: elected})
	}
	c := n.client(t, "pd1:2379", "pd2:2379")
	require.NoError(t, call(t.Context(), c))

	time.Sleep(time.Until(hangs))
	for time.Since(hangs) < time.Minute {
		ctx, cancel := context.WithTimeout(t.Context(), deadline)
		err := call(ctx, c)
		cancel()
		if err == nil {
			break
		}
	}
	assert.WithinRange(t, time.Now(), elected, elected.Add(time.Second), "the first success")
}

// The scheduler hangs from the start, so every call times out. The error may ask whether the
// scheduler is running only if the call had enough time left to get a response.
func TestOnlyASilentSchedulerIsBlamedForADeadline(t *testing.T) {
	for timeLeft, blamed := range map[time.Duration]bool{0: false, time.Millisecond: false, time.Second: true} {
		virtualtime.Test(t, func(t *testing.T) {
			n := newNetwork()
			n.fake(t, "pd1:2379", member{url: "http://pd1:2379", hangs: time.Now()})
			c := n.client(t, "pd1:2379")
			for _, call := range []func(context.Context) error{
				func(ctx context.Context) error { _, err := c.Members(ctx); return err },
				func(ctx context.Context) error { _, err := c.Timestamp(ctx); return err },
			} {
				ctx, cancel := context.WithTimeout(t.Context(), timeLeft)
				err := call(ctx)
				cancel()
				require.ErrorIs(t, err, context.DeadlineExceeded)
				blames := strings.Contains(err.Error(), "is it running")
				assert.Equal(t, blamed, blames, "with %v left: %v", timeLeft, err)
			}
		})
	}
}
