// Introductory examples: connecting, raw pairs and a transaction.

package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"tinykv/kv/client"
)

// A client needs only the scheduler's address. The one below is where "tinykv serve" listens by
// default.
func ExampleNew() {
	c, err := client.New(client.Options{Scheduler: []string{"127.0.0.1:2379"}})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
}

// Raw pairs have no versions or transactions: each single-key call is atomic.
func ExampleRaw() {
	// This example uses an in-memory cluster. A real program calls client.New and then Raw.
	t := &exampleT{}
	defer t.stop()
	ctx := context.Background()
	kv := newTestCluster(t).client(t, client.Options{}).Raw()

	check(kv.Put(ctx, []byte("b"), []byte("2")))
	check(kv.Put(ctx, []byte("a"), []byte("1")))
	_, found, err := kv.Get(ctx, []byte("c"))
	check(err)
	fmt.Println("found c:", found)
	for pair, err := range kv.All(ctx, client.ScanOptions{Start: []byte("a")}) {
		check(err)
		fmt.Printf("%s=%s\n", pair.Key, pair.Value)
	}
	// Output:
	// found c: false
	// a=1
	// b=2
}

// A book changes owners. Either both keys change or neither does, even if they are on different
// stores. After a conflict, Run calls the function again.
func ExampleClient_Run() {
	c, stop := connect("alice", "Moby-Dick") // an in-memory cluster containing this pair
	defer stop()
	ctx := context.Background()

	give := func(txn *client.Txn) error {
		book, found, err := txn.Get(ctx, []byte("alice"))
		if err != nil {
			return err
		}
		if !found {
			return errors.New("alice has no book")
		}
		return errors.Join(txn.Delete([]byte("alice")), txn.Set([]byte("bob"), book))
	}
	fmt.Println(c.Run(ctx, give))
	fmt.Println(c.Run(ctx, give))
	// Output:
	// <nil>
	// alice has no book
}
