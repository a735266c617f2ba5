// Histories: client calls, and the check that they are linearizable.

package sim

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// operation is a call on one key, as seen by the client. A multi-key call yields one operation per
// key.
type operation struct {
	key    int
	client int
	kind   callKind
	value  uint32 // the value that was put or read; 0 means none
	start  time.Duration
	end    time.Duration // the constant never if the outcome is unknown
	store  uint64        // the store that responded, for the history page
	swap   *attempt      // a swap's attempt, which holds the value it read
}

// valueRead returns the value an operation read, or false if the operation doesn't read.
func (op *operation) valueRead() (value uint32, reads bool) {
	switch op.kind {
	case callGet:
		return op.value, true
	case callSwap:
		return op.swap.old, true
	}
	return 0, false
}

// never is the end time of an operation whose outcome is unknown. Such an operation may take effect
// at any time.
const never = time.Duration(1<<62 - 1)

// history holds a run's calls. It omits calls that had no effect and reads without a result.
type history struct {
	operations []operation
	notes      []porcupine.Annotation // elections and phases, for the history page
}

func (h *history) add(op operation) { h.operations = append(h.operations, op) }

// operationsOn returns the operations on a key. It omits a put or swap with an unknown outcome if
// no operation read its value. Values are unique, so no client saw that write, and the checker may
// assume it had no effect.
func (h *history) operationsOn(key int) []operation {
	read := map[uint32]bool{}
	for i := range h.operations {
		op := &h.operations[i]
		if value, reads := op.valueRead(); reads && op.key == key {
			read[value] = true
		}
	}
	var ops []operation
	for _, op := range h.operations {
		matters := op.end != never || op.kind == callDelete || read[op.value]
		if op.key == key && matters {
			ops = append(ops, op)
		}
	}
	return ops
}

// keys returns the keys in the history, in ascending order.
func (h *history) keys() []int {
	var keys []int
	for i := range h.operations {
		if key := h.operations[i].key; !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// checkTimeout is the wall-clock time limit for one key, thousands of times what the checker
// usually needs.
const checkTimeout = 20 * time.Second

// check returns the first key whose history is not linearizable (porcupine.Illegal) or could not be
// checked in time (porcupine.Unknown). If there is none, the result is porcupine.Ok.
func (h *history) check() (key int, result porcupine.CheckResult) {
	for _, key := range h.keys() {
		result := porcupine.CheckOperationsTimeout(register, forChecker(h.operationsOn(key)), checkTimeout)
		if result != porcupine.Ok {
			return key, result
		}
	}
	return 0, porcupine.Ok
}

// forChecker converts operations to porcupine's type.
func forChecker(ops []operation) []porcupine.Operation {
	out := make([]porcupine.Operation, 0, len(ops))
	for i := range ops {
		op := &ops[i]
		out = append(out, porcupine.Operation{
			ClientId: op.client,
			Input:    op,
			Output:   op,
			Call:     int64(op.start),
			Return:   int64(op.end),
		})
	}
	return out
}

// register is the specification for a single key. The state is the key's value, or 0 if it has
// none. Step reports whether an operation is possible in a given state and returns the next state.
var register = porcupine.Model{
	Init: func() any { return uint32(0) },
	Step: func(state, input, _ any) (bool, any) {
		switch op := input.(*operation); op.kind {
		case callPut:
			return true, op.value
		case callGet:
			return state.(uint32) == op.value, state
		case callSwap:
			return state.(uint32) == op.swap.old, op.value
		}
		return true, uint32(0) // a delete
	},
	Hash:              func(state any) uint64 { return uint64(state.(uint32)) },
	DescribeOperation: func(input, _ any) string { return input.(*operation).String() },
	DescribeState:     func(state any) string { return valueName(state.(uint32)) },
}

func (op *operation) String() string {
	s := fmt.Sprintf("%v %v", op.kind, valueName(op.value))
	switch op.kind {
	case callDelete:
		s = op.kind.String()
	case callSwap:
		s = fmt.Sprintf("%s, before %s", s, valueName(op.swap.old))
	}
	if op.end == never {
		return s + ", unknown"
	}
	return fmt.Sprintf("%s (store %d)", s, op.store)
}

// page returns an HTML page showing a key's history, or nil on error.
func (h *history) page(key int) []byte {
	_, info := porcupine.CheckOperationsVerbose(register, forChecker(h.operationsOn(key)), checkTimeout)
	info.AddAnnotations(h.notes)
	var page bytes.Buffer
	if err := porcupine.Visualize(register, info, &page); err != nil {
		return nil
	}
	return page.Bytes()
}
