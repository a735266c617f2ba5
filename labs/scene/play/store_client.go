// The client for a cluster of stores.

package main

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
)

// request is a client's put or get. Its result is "waits" until the store answers.
type request struct {
	*storetest.Request
	text, result string

	key, value   string // a get's value is known once it is answered
	isPut        bool
	began, ended int // on storeChecker's clock; ended is 0 unless the request succeeded
}

// request sends the client's put or get to store s. pair is KEY=VALUE for a put and KEY for a get.
// If the client has cached the key's region, a put uses the cached region and epoch, which may be
// stale.
func (p *storePlayer) request(s *storetest.Store, verb, pair string) {
	key, value, _ := strings.Cut(pair, "=")
	r := &request{text: verb + " " + pair, result: "waits", key: key, value: value, isPut: verb == "put"}
	r.began = p.nextInstant()
	text := verb + " " + pair
	if verb == "get" {
		r.Request = s.Read(key)
	} else {
		r.Request = s.Write(storetest.PutBatch(key, value), func(w *store.Write) {
			w.RegionID = p.RegionOf(key)
			for _, known := range p.cache {
				if known.Range.Contains([]byte(key)) {
					w.RegionID, w.Epoch = known.ID, known.Epoch
					text += fmt.Sprintf(" in region %d, epoch %v", known.ID, known.Epoch)
				}
			}
		})
	}
	p.requests = append(p.requests, r)
	p.send("client", storeName(s.ID), text, "")
}

// showAnswers shows and checks the answers that a store has just given.
func (p *storePlayer) showAnswers(s *storetest.Store) {
	for _, r := range p.requests {
		if r.result != "waits" || !r.Answered() {
			continue
		}
		r.result = cmp.Or(strings.Join(r.Values, " "), "ok")
		// On failure, the result is the type of the innermost error, since a student's code may
		// wrap it.
		for err := r.Err(); err != nil; err = errors.Unwrap(err) {
			errorType := reflect.Indirect(reflect.ValueOf(err)).Type()
			r.result = strings.TrimSuffix(errorType.Name(), "Error")
		}
		// The client learns the current regions from this error.
		if stale, ok := storetest.ErrorAs[*region.EpochNotMatchError](r.Request); ok {
			p.cache = stale.Current
		}
		p.send(storeName(s.ID), "client", r.result, "")
		p.tell("client", "gets “%s” from store %d for “%s”", r.result, r.Store.ID, r.text)
		p.checkAnswer(r)
	}
}

// newValue returns the lowest number that no put has sent for a key, so each value identifies its
// put.
func (p *storePlayer) newValue(key string) string {
	for n := 1; ; n++ {
		value := fmt.Sprint(n)
		if !slices.ContainsFunc(p.requests, func(r *request) bool { return r.key == key && r.value == value }) {
			return value
		}
	}
}

// abandonRequests stops waiting for answers from a crashed store.
func (p *storePlayer) abandonRequests(s *storetest.Store) {
	for _, r := range p.requests {
		if r.Store == s && r.result == "waits" {
			r.result = "no answer"
			p.tell("client", "gives up on “%s”", r.text)
		}
	}
}
