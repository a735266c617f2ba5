package listener

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
)

// respond sends a request to a server that recognizes the name store1.example and returns the
// response status. headers holds alternating names and values.
func respond(method, host string, headers ...string) int {
	r := httptest.NewRequest(method, "/", nil)
	w := httptest.NewRecorder()
	r.Host = host
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	empty := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	server := NewHTTPServer(empty, nil, "store1.example")
	server.Handler.ServeHTTP(w, r)
	return w.Code
}

func TestServerAnswersToAddressesAndToItsNames(t *testing.T) {
	for _, host := range []string{
		"127.0.0.1:80", "10.0.0.5", "[::1]:80", "[fe80::1%eth0]:80", "localhost:80", "store1.example",
		"Store1.Example.:80",
	} {
		assert.Equal(t, http.StatusOK,
			respond(http.MethodPost, host, "Origin", "http://"+host, "Sec-Fetch-Site", "same-origin"), host)
	}
}

func TestServerRefusesANameThatWasRebound(t *testing.T) {
	for _, host := range []string{
		"evil.example:80", "127.0.0.1.evil.example", "localhost.evil.example", "a.store1.example", "",
	} {
		assert.Equal(t, http.StatusForbidden, respond(http.MethodGet, host), host)
	}
}

func TestServerRefusesChangesFromAnotherOrigin(t *testing.T) {
	for _, method := range []string{http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete} {
		assert.Equal(t, http.StatusForbidden, respond(method, "127.0.0.1:80", "Origin", "http://evil.example"), method)
		assert.Equal(t, http.StatusForbidden, respond(method, "127.0.0.1:80", "Sec-Fetch-Site", "cross-site"), method)
	}
}
