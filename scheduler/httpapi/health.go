// The health report, which lists all problems in the cluster, and the checks that the schedulers
// use to monitor each other.

package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"tinykv/scheduler/cluster"
	"tinykv/scheduler/server"
)

// pingTimeout is how long a healthy scheduler may take to respond.
const pingTimeout = 3 * time.Second

// view returns the health report. Only the leader has the full report, so view returns
// server.ErrNotLeader if another scheduler is the leader. If there is no leader, it returns a
// NoScheduler problem, followed by the problems this scheduler has found itself.
func (a *api) view(r *http.Request) (cluster.Health, error) {
	health, err := a.server.Health()
	if err == nil || r.URL.Query().Has("local") {
		// With "local", the caller wants only this scheduler's problems, so no leader is needed.
		// The list is never nil, because nil would be encoded as JSON null.
		return append(cluster.Health{}, health...), nil
	}
	if _, known := a.otherLeader(r); known {
		return nil, err
	}

	remedy := "start a majority of the schedulers and check their logs"
	if _, err := a.getMembers(r); err != nil {
		// The error message ends with better advice, for example about an etcd alarm.
		remedy = strings.TrimPrefix(err.Error(), cluster.ErrNoScheduler.Error()+": ")
	}
	noLeader := cluster.Problem{Kind: cluster.NoScheduler, Critical: true, What: "no scheduler leads", Remedy: remedy}
	return slices.Insert(health, 0, noLeader), nil
}

func (a *api) problems(r *http.Request) (any, error) { return a.view(r) }

// healthz responds with this scheduler's problems as text. The status is 503 if any of them is
// critical. Problems in other processes are omitted: a supervisor restarts this scheduler when its
// /healthz probe fails, and a restart would not fix them. The lack of a leader is always reported.
func (a *api) healthz(w http.ResponseWriter, r *http.Request) {
	health, err := a.view(r)
	if err != nil {
		health, _ = a.server.Health() // another scheduler is the leader
	}
	health = slices.DeleteFunc(health, func(p cluster.Problem) bool {
		isOwn := p.Scheduler != "" && p.Scheduler == a.server.Name()
		return !isOwn && p.Kind != cluster.NoScheduler
	})
	if health.Critical() {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	fmt.Fprintln(w, health)
}

type healthJSON struct {
	Name       string   `json:"name"`
	MemberID   uint64   `json:"member_id"`
	ClientURLs []string `json:"client_urls"`
	Health     bool     `json:"health"`
}

// health lists all schedulers in PD's format. A scheduler is healthy if it responds and has no
// critical problems.
func (a *api) health(r *http.Request) (any, error) {
	res, err := a.getMembers(r)
	if err != nil {
		return nil, err
	}
	all := make([]healthJSON, len(res.GetMembers()))
	var asking sync.WaitGroup
	for i, m := range res.GetMembers() {
		asking.Go(func() {
			found := askScheduler(r.Context(), a.others, m.GetName(), m.GetClientUrls())
			all[i] = healthJSON{
				Name:       m.GetName(),
				MemberID:   m.GetMemberId(),
				ClientURLs: m.GetClientUrls(),
				Health:     !found.Critical(),
			}
		})
	}
	asking.Wait()
	return all, nil
}

// CheckOthers returns a check that asks every scheduler in a group, except the one named self, for
// its own problems.
func CheckOthers(m server.Member, self string, transport http.RoundTripper) server.Check {
	client := &http.Client{Transport: transport, Timeout: pingTimeout}
	return func(ctx context.Context) cluster.Health {
		// If Members fails, there is no scheduler to ask. api.view reports that error.
		members, _, _ := m.Members(ctx)
		found := make([]cluster.Health, len(members))
		var asking sync.WaitGroup
		for i, member := range members {
			if member.Name != self {
				asking.Go(func() { found[i] = askScheduler(ctx, client, member.Name, member.ClientURLs) })
			}
		}
		asking.Wait()
		return slices.Concat(found...)
	}
}

// askScheduler asks the named scheduler for its own problems. If it doesn't respond, the result is
// a SchedulerDown problem.
func askScheduler(ctx context.Context, client *http.Client, name string, urls []string) cluster.Health {
	health, err := getLocalProblems(ctx, client, urls)
	if err != nil {
		return cluster.Health{{
			Kind:      cluster.SchedulerDown,
			Critical:  true,
			Scheduler: name,
			What:      "it isn't responding: " + err.Error(),
			Remedy: "start it; if its data is lost, start it with an empty --data-dir; " +
				"if you have retired it, run etcdctl member remove with its id from tinykv shell members",
		}}
	}
	return slices.DeleteFunc(health, func(p cluster.Problem) bool { return p.Scheduler != name })
}

// getLocalProblems asks the scheduler at the first URL for the problems it can detect without a
// leader.
func getLocalProblems(ctx context.Context, client *http.Client, urls []string) (health cluster.Health, err error) {
	if len(urls) == 0 {
		return nil, errors.New("it has never started")
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, urls[0]+prefix+"/problems?local", nil)
	if err != nil {
		return nil, err
	}
	res, err := client.Do(req)
	if err != nil {
		return nil, errors.Unwrap(err) // Do returns a *url.Error; strip the URL
	}
	defer res.Body.Close()
	err = json.NewDecoder(res.Body).Decode(&health)
	return health, err
}
