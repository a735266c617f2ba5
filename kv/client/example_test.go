// Transaction examples, using an in-memory cluster.

package client_test

import (
	"context"
	"fmt"
	"log"
	"strconv"
	"sync"

	"tinykv/kv/client"
)

// Two doctors are on call, and each may leave if the other stays. They write different keys, so
// snapshot isolation alone would let both leave.
func ExampleTxn_LockAtCommit() {
	c, stop := connect("alice", "on call", "bob", "on call")
	defer stop()
	ctx := context.Background()

	leave := func(me, other string) *client.Txn {
		txn, err := c.Begin(ctx)
		check(err)
		_, stays, err := txn.Get(ctx, []byte(other))
		check(err)
		if stays {
			check(txn.LockAtCommit([]byte(other)))
			check(txn.Delete([]byte(me)))
		}
		return txn
	}
	alice := leave("alice", "bob")
	bob := leave("bob", "alice")
	fmt.Println("alice conflicts:", client.IsConflict(alice.Commit(ctx)))
	fmt.Println("bob conflicts:", client.IsConflict(bob.Commit(ctx)))
	// Output:
	// alice conflicts: false
	// bob conflicts: true
}

// Two editors open a page and save it much later. No transaction stays open in between. Instead,
// each save compares the page's commit timestamp with the one the editors saw when they opened it.
func ExampleTxn_GetCommitted() {
	c, stop := connect("page", "draft")
	defer stop()
	ctx := context.Background()
	page := []byte("page")

	var opened uint64
	check(c.Run(ctx, func(txn *client.Txn) (err error) {
		_, opened, err = txn.GetCommitted(ctx, page)
		return err
	}))
	save := func(text string) error {
		return c.Run(ctx, func(txn *client.Txn) error {
			current, version, err := txn.GetCommitted(ctx, page)
			if err != nil {
				return err
			}
			if version != opened {
				return fmt.Errorf("the page has changed to %q", current)
			}
			return txn.Set(page, []byte(text))
		})
	}
	fmt.Println(save("first edit"))
	fmt.Println(save("second edit"))
	// Output:
	// <nil>
	// the page has changed to "first edit"
}

// Read the two newest entries in a log.
func ExampleTxn_Scan() {
	c, stop := connect("log/1", "created", "log/2", "paid", "log/3", "shipped")
	defer stop()
	ctx := context.Background()

	txn, err := c.Begin(ctx)
	check(err)
	defer txn.Rollback()
	// A reverse scan starts at its upper bound. "0" is the byte after "/", so "log0" sorts after
	// every key in the log.
	newestFirst := client.ScanOptions{Start: []byte("log0"), End: []byte("log/"), Reverse: true}
	pairs, err := txn.Scan(ctx, newestFirst, 2)
	check(err)
	for _, p := range pairs {
		fmt.Printf("%s %s\n", p.Key, p.Value)
	}
	// Output:
	// log/3 shipped
	// log/2 paid
}

// Five clients increment the same counter. They wait for each other, so each needs only one
// attempt.
func ExampleClient_RunWith() {
	c, stop := connect("visits", "0")
	defer stop()
	ctx := context.Background()
	key := []byte("visits")

	visit := func(txn *client.Txn) error {
		value, _, err := txn.Get(ctx, key)
		if err != nil {
			return err
		}
		n, err := strconv.Atoi(string(value))
		if err != nil {
			return err
		}
		return txn.Set(key, []byte(strconv.Itoa(n+1)))
	}
	opts := client.RunOptions{Pessimistic: true, Attempts: 1}
	var clients sync.WaitGroup
	for range 5 {
		clients.Go(func() { check(c.RunWith(ctx, opts, visit)) })
	}
	clients.Wait()
	check(c.Run(ctx, func(txn *client.Txn) error {
		value, _, err := txn.Get(ctx, key)
		fmt.Printf("%s\n", value)
		return err
	}))
	// Output: 5
}

// connect returns a client for a new in-memory cluster containing the given pairs. The arguments
// alternate: key, value, key, value.
func connect(pairs ...string) (c *client.Client, stop func()) {
	t := &exampleT{}
	c = newTxnCluster(t, nil).client(t, client.Options{})
	check(c.Run(context.Background(), func(txn *client.Txn) error { return set(txn, pairs...) }))
	return c, t.stop
}

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

// exampleT implements testingT.
type exampleT struct{ cleanups []func() }

func (t *exampleT) Cleanup(f func())                { t.cleanups = append(t.cleanups, f) }
func (*exampleT) Errorf(format string, args ...any) { log.Panicf(format, args...) }
func (*exampleT) FailNow()                          {}
func (*exampleT) Helper()                           {}

// stop runs the cleanups, newest first.
func (t *exampleT) stop() {
	for i := len(t.cleanups) - 1; i >= 0; i-- {
		t.cleanups[i]()
	}
}
