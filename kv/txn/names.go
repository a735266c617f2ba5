// Names of the constants in errors and results, for use in messages.

package txn

import "fmt"

// String returns the name of the reason's constant.
func (r ConflictReason) String() string {
	switch r {
	case Optimistic:
		return "Optimistic"
	case PessimisticRetry:
		return "PessimisticRetry"
	case SelfRolledBack:
		return "SelfRolledBack"
	case RCCheckTS:
		return "RCCheckTS"
	case LazyUniquenessCheck:
		return "LazyUniquenessCheck"
	}
	return fmt.Sprintf("ConflictReason(%d)", uint8(r))
}

// String returns the name of the action's constant.
func (a Action) String() string {
	switch a {
	case NoAction:
		return "NoAction"
	case TTLExpireRollback:
		return "TTLExpireRollback"
	case LockNotExistRollback:
		return "LockNotExistRollback"
	case MinCommitTSPushed:
		return "MinCommitTSPushed"
	case TTLExpirePessimisticRollback:
		return "TTLExpirePessimisticRollback"
	case LockNotExistDoNothing:
		return "LockNotExistDoNothing"
	}
	return fmt.Sprintf("Action(%d)", uint8(a))
}

// String returns the name of the assertion's constant.
func (a Assertion) String() string {
	switch a {
	case AssertNothing:
		return "AssertNothing"
	case AssertExists:
		return "AssertExists"
	case AssertNotExists:
		return "AssertNotExists"
	}
	return fmt.Sprintf("Assertion(%d)", uint8(a))
}
