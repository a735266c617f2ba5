// Which rule a failure cites. That depends on how the outcome differs from the model's, and many
// differences break no rule, only a detail of a contract. "4b.1" stands for INV-4b.1.

package txnmodel

import (
	"errors"
	"slices"
	"strings"

	"tinykv/internal/explain"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
)

// Rules holds a handout's rules, by what they are about. A stage leaves out those that it lacks.
// Hidden packs hold copies of the tests that fill in these fields.
type Rules struct {
	Get, Prewrite, Commit, Scan, Rollback, Status, Resolve, Lock, Unlock explain.Rule

	// These are about a prewrite that arrives after its transaction has ended, that inserts a key,
	// and that has several keys.
	Late, Insert, AllOrNone explain.Rule

	Reported explain.Rule // storage errors and invalid requests; each stage has this one
	Others   []explain.Rule
}

// stage returns the stage that the rules belong to, such as "4b".
func (r Rules) stage() string {
	stage, _, _ := strings.Cut(strings.TrimPrefix(r.Reported.ID, "INV-"), ".")
	return stage
}

func (r Rules) all() []explain.Rule {
	all := append([]explain.Rule{
		r.Get, r.Prewrite, r.Commit, r.Scan, r.Rollback, r.Status, r.Resolve, r.Lock, r.Unlock,
		r.Late, r.Insert, r.AllOrNone, r.Reported,
	}, r.Others...)
	return slices.DeleteFunc(all, func(rule explain.Rule) bool { return rule.ID == "" })
}

// reported lists the rules about invalid requests and storage errors.
const reported = "4b.10 4c.10 4e.9"

// rulesOfMissing returns the rules that a command breaks by not failing with want.
func (o outcome) rulesOfMissing(want error) string {
	if o.err != nil {
		return "" // the command was refused, though for another reason
	}
	switch want := want.(type) {
	case *txn.KeyIsLockedError:
		return "4b.1 4e.1"
	case *txn.WriteConflictError:
		if want.Reason == txn.SelfRolledBack {
			return "4b.6"
		}
		if want.ConflictStartTS == want.StartTS {
			return "4e.3"
		}
		return "4b.3 4e.2"
	case *txn.AlreadyExistError:
		return "4b.9"
	case *txn.TxnLockNotFoundError:
		return "4b.5"
	case *txn.CommitTSExpiredError:
		return "4b.8"
	case *txn.CommittedError:
		return "4c.4"
	case *txn.PessimisticLockRolledBackError:
		return "4e.3"
	}
	switch want {
	case txn.ErrEmptyKey, txn.ErrKeyTooLarge, txn.ErrBadTimestamp:
		return reported
	case txn.ErrBadMutation: // a lock request has arrived after the prewrite
		return "4e.3"
	}
	return ""
}

// rulesOfRefusal returns the rules that a command breaks by failing although it must succeed.
func (o outcome) rulesOfRefusal() string {
	switch isLocked := errors.As(o.err, new(*txn.KeyIsLockedError)); {
	case o.repeats:
		return "4b.7"
	case isLocked && o.command == "get":
		return "4b.2"
	case isLocked && o.command == "scan":
		return "4c.2"
	}
	return ""
}

// rulesOfResult returns the rules that a command breaks by returning another result than want.
func (o outcome) rulesOfResult(want any) string {
	switch got := o.result.(type) {
	case []txn.Pair:
		return "4c.1"
	case txn.Prewritten:
		if want.(txn.Prewritten).Locked != nil && got.Locked == nil {
			return "4b.3"
		}
	case txn.Status:
		if got.CommitTS != want.(txn.Status).CommitTS {
			return "4c.6"
		}
	}
	return ""
}

// rulesOfKey returns the rules that a command breaks by taking a key from old to got, not to want.
func (o outcome) rulesOfKey(old, want, got keyState) string {
	wrongLock := (want.Lock == nil) != (got.Lock == nil)
	wrongRecords := len(want.Records) != len(got.Records)
	switch o.command {
	case "prewrite":
		if o.repeats && old.Lock != nil && old.Lock.Kind != mvcc.KindPessimistic {
			return "4b.7"
		}
		if wrongLock && !wrongRecords && want.Lock != nil {
			return "4b.4"
		}
	case "commit":
		if wrongLock || wrongRecords {
			return "4b.5"
		}
	case "rollback", "resolve":
		if want.Lock != nil && got.Lock == nil {
			return "4c.5"
		}
		if o.command == "rollback" && (wrongLock || wrongRecords || len(got.Values) > len(want.Values)) {
			return "4c.3"
		}
	case "unlock":
		return "4e.4"
	}
	return ""
}
