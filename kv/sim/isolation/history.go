// Histories: what clients did and saw.

package isolation

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
)

// Transaction is a transaction as its client saw it.
type Transaction struct {
	Name       string // identifies the transaction in reports
	Begin, End int64  // when the client began it and when it learned the outcome, on a clock shared by all clients
	Outcome    Outcome
	Ops        []Op // in the order the client issued them
	// Locking means that the transaction locks each key and reads its latest value, as SELECT FOR
	// UPDATE does. Locks can expire, so these reads form a single snapshot only after a commit.
	Locking bool
}

// Outcome is what the client knows about how its transaction ended.
type Outcome uint8

// Outcomes.
const (
	// Unknown is the outcome after a timeout, for example. The transaction counts as committed if
	// another transaction has read one of its writes.
	Unknown Outcome = iota
	Committed
	Aborted
)

// Op is a read or a write of a key. A key is either a register in all transactions or a list in all
// of them.
type Op struct {
	Kind Kind
	Key  string
	// Values holds the result of a Read, which is empty if the key has no value. For a Write or an
	// Append, it holds the single new value. No two writes to a key have the same value, and no
	// value is 0.
	Values []int
}

// Kind is the kind of an Op.
type Kind uint8

// Kinds of operations.
const (
	Read   Kind = iota
	Write       // replaces the value of a register
	Append      // appends a value to a list
)

// String formats the operation as r(x)=1, w(x)=2 or a(x)=3.
func (o Op) String() string {
	var values []string
	for _, value := range o.Values {
		values = append(values, strconv.Itoa(value))
	}
	letters := [...]string{Read: "r", Write: "w", Append: "a"}
	valuesText := cmp.Or(strings.Join(values, ","), "none")
	return fmt.Sprintf("%s(%s)=%s", letters[o.Kind], o.Key, valuesText)
}

// String returns the name and the operations.
func (t *Transaction) String() string {
	ops := make([]string, len(t.Ops))
	for i, o := range t.Ops {
		ops[i] = o.String()
	}
	return t.Name + "  " + strings.Join(ops, " ")
}
