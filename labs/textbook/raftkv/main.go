// Command raftkv is a key-value service built on the stage 6a Raft, along with its client. See
// package service for the design.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"tinykv/internal/sys/memlimit"
	"tinykv/labs/textbook/service"
)

const usage = `usage: raftkv [flags] serve ID         run server 1, 2 or 3
       raftkv [flags] put KEY VALUE
       raftkv [flags] get KEY
       raftkv [flags] status           show the term and the role of each server
`

func main() {
	addrs := flag.String("addrs", "127.0.0.1:6401,127.0.0.1:6402,127.0.0.1:6403", "the addresses of all servers")
	dir := flag.String("dir", "bin/raftkv-data", "where the servers keep their files")
	flag.Usage = func() {
		fmt.Fprint(os.Stderr, usage)
		flag.PrintDefaults()
	}
	flag.Parse()
	log.SetFlags(0)
	memlimit.Enforce(memlimit.DefaultMiB, nil)
	if err := run(strings.Split(*addrs, ","), *dir); err != nil {
		log.Fatal("raftkv: ", err)
	}
}

// run executes the command line. A service.Client is a list of all the server addresses, so the
// serve verb uses client too.
func run(client service.Client, dir string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	verb := flag.Arg(0)
	arguments := flag.NArg() - 1
	switch {
	case verb == "serve" && arguments == 1:
		id, err := strconv.Atoi(flag.Arg(1))
		if err != nil {
			return fmt.Errorf("invalid id %q: use 1 to %d", flag.Arg(1), len(client))
		}
		return service.Serve(id, client, dir)
	case verb == "put" && arguments == 2:
		return client.Put(ctx, flag.Arg(1), flag.Arg(2))
	case verb == "get" && arguments == 1:
		value, err := client.Get(ctx, flag.Arg(1))
		if err != nil {
			return err
		}
		fmt.Println(value)
	case verb == "status" && arguments == 0:
		for i := range client {
			fmt.Println(i+1, client.Status(ctx, i+1))
		}
	default:
		flag.Usage()
		os.Exit(2)
	}
	return nil
}
