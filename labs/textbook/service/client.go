// The client, which finds the leader and knows which requests it may retry.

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

// Client is a client for the service. It consists of all the server addresses, in ID order. It is
// safe for concurrent use.
type Client []string

// ErrUndetermined means that a put went unanswered. It may have been executed, or may be executed
// later.
var ErrUndetermined = errors.New("the put may or may not take effect")

// Get returns the value of a key, or an empty string if it has none. It retries until ctx is done.
func (c Client) Get(ctx context.Context, key string) (string, error) {
	return c.execute(ctx, http.MethodGet, key, "")
}

// Put sets the value of a key. It looks for the leader until ctx is done. If it returns an error
// other than ErrUndetermined, the call had no effect.
func (c Client) Put(ctx context.Context, key, value string) error {
	_, err := c.execute(ctx, http.MethodPut, key, value)
	return err
}

// Status returns a status line for server id, such as "term=2 leader=true keys=1" or "down".
func (c Client) Status(ctx context.Context, id int) string {
	if _, text, err := request(ctx, http.MethodGet, "http://"+c[id-1]+"/status", ""); err == nil {
		return text
	}
	return "down"
}

// execute tries the servers in turn until one executes the request. It retries a put only if the
// previous attempt was definitely not proposed.
func (c Client) execute(ctx context.Context, method, key, value string) (string, error) {
	for i := 0; ctx.Err() == nil; i++ {
		server := i % len(c)
		target := "http://" + c[server] + "/kv?key=" + url.QueryEscape(key)
		status, text, err := request(ctx, method, target, value)

		// The request was definitely not proposed if the client couldn't connect, or if the server
		// responded that it is not the leader.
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
		case server == len(c)-1: // no leader, so wait for an election
			time.Sleep(tick)
		}
	}
	return "", fmt.Errorf("no response from a leader: is a majority of the servers running? %w", ctx.Err())
}

// direct is an HTTP client that never uses a proxy, regardless of the environment.
var direct = &http.Client{Transport: &http.Transport{}}

// request returns the response status and body, or status 0 and an error.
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
