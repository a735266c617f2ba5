package node_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"tinykv/kv/client"
	"tinykv/kv/node"
)

// A standalone store running in the program's own process, and a client for it. Port 0 means any
// free port.
func Example() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "tinykv-example")
	check(err)
	defer os.RemoveAll(dir)

	n, err := node.Start(ctx, node.Config{
		DataDir:       dir,
		Addr:          "127.0.0.1:0",
		SchedulerAddr: "127.0.0.1:0",
		StatusAddr:    "127.0.0.1:0",
	})
	check(err)
	defer n.Close(ctx)
	c, err := client.New(client.Options{Scheduler: []string{n.SchedulerAddr()}})
	check(err)
	defer c.Close()

	check(c.Raw().Put(ctx, []byte("greeting"), []byte("hello")))
	value, _, err := c.Raw().Get(ctx, []byte("greeting"))
	check(err)
	fmt.Printf("%s\n", value)
	// Output: hello
}

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}
