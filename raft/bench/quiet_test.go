package bench

import (
	"io"
	"log"
)

// discard is the logger for etcd's library. It prints nothing.
var discard = log.New(io.Discard, "", 0)
