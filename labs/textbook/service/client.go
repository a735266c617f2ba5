// The client: it finds the leader, and knows which requests it may repeat.

package service

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// Client is a client of the service. It consists of the addresses of all servers, in the order of
// their ids. It is safe for concurrent use.
type Client []string

// ErrUndetermined says that a put got no answer. It may have been executed, or be executed later.
var ErrUndetermined = errors.New("the put may or may not take effect")

// Get returns the value of a key, which is empty if it has none. It tries until ctx ends.
func (c Client) Get(ctx context.Context, key string) (string, error) {
	return c.execute(ctx, http.MethodGet, key, "")
}

// Put sets the value of a key. It looks for the leader until ctx ends. After an error other than
// ErrUndetermined, nothing has changed.
func (c Client) Put(ctx context.Context, key, value string) error {
	_, err := c.execute(ctx, http.MethodPut, key, value)
	return err
}

// Status returns a line about server number id, such as "term=2 leader=true keys=1", or "down".
func (c Client) Status(ctx context.Context, id int) string {
	if _, text, err := request(ctx, http.MethodGet, "http://"+c[id-1]+"/status", ""); err == nil {
		return text
	}
	return "down"
}

// execute tries the servers in turn until one executes the request. It repeats a put only if the
// last attempt has certainly not been proposed.
func (c Client) execute(ctx context.Context, method, key, value string) (string, error) {
	for i := 0; ctx.Err() == nil; i++ {
		server := i % len(c)
		target := "http://" + c[server] + "/kv?key=" + url.QueryEscape(key)
		status, text, err := request(ctx, method, target, value)

		// A server has certainly not proposed the request if the client couldn't connect, or if the
		// server has answered that it is not the leader.
		netErr, _ := errors.AsType[*net.OpError](err)
		notConnected := netErr != nil && netErr.Op == "dial"
		notProposed := notConnected || status == http.StatusMisdirectedRequest
		switch {
		case status == http.StatusOK:
			return text, nil
		case status == http.StatusBadRequest:
			return "", errors.New(strings.TrimSpace(text))
		case method == http.MethodPut && !notProposed:
			return "", ErrUndetermined
		case server == len(c)-1: // no server leads, so wait for an election
			time.Sleep(tick)
		}
	}
	return "", fmt.Errorf("no response from a leader: is a majority of the servers running? %w", ctx.Err())
}

// direct is an HTTP client that uses no proxy, whatever the environment says.
var direct = &http.Client{Transport: &http.Transport{}}

// request returns the status and the body of the response, or status 0 and an error.
func request(ctx context.Context, method, url, body string) (status int, text string, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*requestTimeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return 0, "", err
	}
	response, err := direct.Do(r)
	if err != nil {
		return 0, "", err
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, "", err
	}
	return response.StatusCode, string(data), nil
}
