// Fail points over HTTP, at the same paths as in TiKV.

package failpoint

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
)

// maxActionBytes limits the size of a request body.
const maxActionBytes = 100

// Register adds these routes to mux:
//
//	GET /fail           all points, as a JSON list of State
//	PUT /fail/NAME      set a point's action from the body
//	DELETE /fail/NAME   turn a point off
func (s *Set) Register(mux *http.ServeMux) {
	enable := func(w http.ResponseWriter, r *http.Request, action string) {
		if err := s.Enable(r.PathValue("name"), action); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		fmt.Fprintln(w, "ok")
	}
	mux.HandleFunc("GET /fail", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(s.States()) // an error means the client has disconnected
	})
	mux.HandleFunc("PUT /fail/{name}", func(w http.ResponseWriter, r *http.Request) {
		// After a read error, the action is incomplete and Enable rejects it.
		body, _ := io.ReadAll(io.LimitReader(r.Body, maxActionBytes))
		enable(w, r, strings.TrimSpace(string(body)))
	})
	mux.HandleFunc("DELETE /fail/{name}", func(w http.ResponseWriter, r *http.Request) { enable(w, r, "off") })
}
