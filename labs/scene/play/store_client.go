// The client of a cluster of stores.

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

// request is a put or a get of the client. Its result is "waits" until the store answers.
type request struct {
	*storetest.Request
	text, result string

	key, value   string // the value of a get is known after its answer
	isPut        bool
	began, ended int // on the clock of storeChecker; ended is 0 unless the request has succeeded
}

// request sends the client's put or get to the store s. pair is KEY=VALUE for a put, and KEY for a
// get. If the client has cached the region of the key, a put names the cached region and epoch,
// which may be stale.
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
		// The result of a failure is the type of the innermost error: a student's code may wrap it.
		for err := r.Err(); err != nil; err = errors.Unwrap(err) {
			errorType := reflect.Indirect(reflect.ValueOf(err)).Type()
			r.result = strings.TrimSuffix(errorType.Name(), "Error")
		}
		// The client learns the current regions from this error.
		if stale, ok := storetest.ErrorAs[*region.EpochNotMatchError](r.Request); ok {
			p.cache = stale.Current
		}
		p.send(storeName(s.ID), "client", r.result, "")
		p.checkAnswer(r)
	}
}

// newValue returns the lowest number that no put has sent for a key. So a value identifies its put.
func (p *storePlayer) newValue(key string) string {
	for n := 1; ; n++ {
		value := fmt.Sprint(n)
		if !slices.ContainsFunc(p.requests, func(r *request) bool { return r.key == key && r.value == value }) {
			return value
		}
	}
}

// abandonRequests ends the wait for the answers of a store that has crashed.
func (p *storePlayer) abandonRequests(s *storetest.Store) {
	for _, r := range p.requests {
		if r.Store == s && r.result == "waits" {
			r.result = "no answer"
		}
	}
}
