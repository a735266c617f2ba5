// The routes, and how results and errors become responses.

package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/pprof"
	"strconv"
	"strings"
	"time"

	"tinykv/scheduler/cluster"
	"tinykv/scheduler/server"
)

const (
	prefix = "/pd/api/v1"

	maxBodyBytes = 1 << 20
	// requestTimeout bounds the duration of a request. It is long because a split request waits for
	// a store.
	requestTimeout = 30 * time.Second
)

var errNotFound = errors.New("not found")

// api is the state shared by a scheduler's endpoints.
type api struct {
	server *server.Server
	others *http.Client // checks the health of the other schedulers
	pauses pauses
}

// endpoint handles a request. It returns either a value for api.serve to encode as JSON, or an
// error. If the error is not nil, the value is ignored.
type endpoint func(*http.Request) (any, error)

// New returns a scheduler's handler, which uses transport to check the health of the other
// schedulers.
func New(s *server.Server, transport http.RoundTripper) http.Handler {
	a := &api{server: s, others: &http.Client{Transport: transport, Timeout: pingTimeout}}
	mux := http.NewServeMux()
	for _, routes := range []map[string]endpoint{a.routes(), a.tidbRoutes()} {
		for route, e := range routes {
			method, path, _ := strings.Cut(route, " ")
			mux.Handle(method+" "+prefix+path, a.serve(e))
		}
	}
	mux.HandleFunc("GET /healthz", a.healthz)
	mux.Handle("GET /metrics", metricsHandler(s))
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/cmdline", pprof.Cmdline)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	mux.Handle("/", a.serve(unknownRoute))
	return mux
}

// routes returns the endpoints, keyed by method and by path relative to prefix.
func (a *api) routes() map[string]endpoint {
	return map[string]endpoint{
		"GET /ping":    ping,
		"GET /health":  a.health,
		"GET /members": a.members,
		"GET /leader":  a.leader,

		"GET /problems":     a.problems,
		"GET /gc/safepoint": a.safePoint,

		"GET /stores":            a.inspect(stores),
		"GET /store/{id}":        a.inspect(storeByID),
		"DELETE /store/{id}":     a.drain,
		"POST /store/{id}/state": a.setState,

		"GET /regions":               a.inspect(regions),
		"GET /regions/key":           a.inspect(regionsInRange),
		"GET /regions/store/{id}":    a.inspect(regionsOnStore),
		"GET /regions/check/{check}": a.inspect(checkRegions),
		"GET /regions/{order}":       a.inspect(topRegions),
		"GET /region/id/{id}":        a.inspect(regionByID),
		"GET /region/key/{key...}":   a.inspect(regionByKey),
		"GET /hotspot/regions/read":  a.inspect(hotReads),
		"GET /hotspot/regions/write": a.inspect(hotWrites),

		"GET /operators":         a.inspect(operators),
		"GET /operators/records": a.inspect(operatorHistory),
		"GET /operators/{id}":    a.inspect(operatorOfRegion),
		"POST /operators":        a.addOperator,
		"DELETE /operators/{id}": a.cancelOperator,

		"GET /schedulers":                             a.inspect(schedulers),
		"POST /schedulers":                            a.addScheduler,
		"POST /schedulers/{name}":                     a.pause,
		"DELETE /schedulers/{name}":                   a.removeScheduler,
		"GET /scheduler-config/{name}/list":           a.inspect(schedulerConfig),
		"POST /scheduler-config/{name}/config":        a.addScheduler,
		"DELETE /scheduler-config/{name}/delete/{id}": a.removeScheduler,

		"GET /cluster":           a.inspect(clusterInfo),
		"GET /config":            a.inspect(config),
		"GET /config/schedule":   a.inspect(scheduleConfig),
		"GET /config/replicate":  a.inspect(replicationConfig),
		"POST /config":           a.configure,
		"POST /config/schedule":  a.configure,
		"POST /config/replicate": a.configure,
	}
}

func unknownRoute(r *http.Request) (any, error) {
	return nil, fmt.Errorf("%s %s: %w: TinyKV supports only part of PD's API; see doc/operations/pd-api.md",
		r.Method, r.URL.EscapedPath(), errNotFound)
}

// inspect returns an endpoint that calls read with the leader's state while holding the leader's
// lock. If this scheduler isn't the leader, the endpoint returns server.ErrNotLeader.
func (a *api) inspect(read func(server.State, *http.Request) (any, error)) endpoint {
	return func(r *http.Request) (result any, err error) {
		err = a.server.Inspect(func(s server.State) error {
			result, err = read(s, r)
			return err
		})
		return result, err
	}
}

// serve turns an endpoint into an HTTP handler. The response is the endpoint's result as JSON, or
// its error message as a JSON string. A request that needs the leader is redirected to it.
func (a *api) serve(e endpoint) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
		defer cancel()
		r.Body = http.MaxBytesReader(w, r.Body, maxBodyBytes)
		r = r.WithContext(ctx)

		result, err := e(r)
		code := statusCode(err)
		if err != nil {
			result = err.Error()
		}
		if errors.Is(err, server.ErrNotLeader) {
			if leader, known := a.otherLeader(r); known {
				w.Header().Set("Location", leader+r.URL.RequestURI())
				code = http.StatusTemporaryRedirect
				result = "not leader: ask " + leader
			}
		}

		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(code)
		out := json.NewEncoder(w)
		out.SetIndent("", "  ") // pd-ctl prints the response verbatim
		_ = out.Encode(result)  // an error means the client has disconnected
	}
}

func statusCode(err error) int {
	switch {
	case err == nil:
		return http.StatusOK
	case errors.Is(err, cluster.ErrInvalid):
		return http.StatusBadRequest
	case errors.Is(err, errNotFound), errors.Is(err, cluster.ErrUnknownStore):
		return http.StatusNotFound
	case errors.Is(err, cluster.ErrTombstone):
		return http.StatusGone
	}
	// The client may retry after any other error: balance.ErrNotNow, or a cluster that has no
	// leader, no working etcd or no store yet.
	return http.StatusServiceUnavailable
}

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %s", cluster.ErrInvalid, fmt.Sprintf(format, args...))
}

// decode reads the request body.
func decode[T any](r *http.Request) (body T, err error) {
	in := json.NewDecoder(r.Body)
	in.UseNumber()
	if err := in.Decode(&body); err != nil {
		return body, invalid("%v: send a JSON object; see doc/operations/pd-api.md", err)
	}
	return body, nil
}

// pathID returns the store or region id in the path.
func pathID(r *http.Request) (uint64, error) {
	id, err := strconv.ParseUint(r.PathValue("id"), 10, 64)
	if err != nil {
		return 0, invalid("id %q: use a number", r.PathValue("id"))
	}
	return id, nil
}

// number returns the named query parameter, or fallback if it is missing.
func number(r *http.Request, name string, fallback int) (int, error) {
	text := r.URL.Query().Get(name)
	if text == "" {
		return fallback, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		return 0, invalid("%s %q: use a number", name, text)
	}
	return n, nil
}
