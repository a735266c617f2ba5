// The rules that an engine must follow. Each failure of a case names one of them. The handout
// labs/handouts/1a.md explains them under the same IDs.

package enginetest

import "tinykv/labs/tests/explain"

// The rules that a failure can name.
var (
	ReadsNewest = explain.Rule{
		ID:   "INV-1a.1",
		Says: "a read returns the newest value written before its snapshot",
	}
	EmptyIsValue = explain.Rule{
		ID:   "INV-1a.2",
		Says: "an empty value is a value; only a key without a value is ErrNotFound",
	}
	FamiliesIndependent = explain.Rule{
		ID:   "INV-1a.3",
		Says: "column families are independent: each has its own key space",
	}
	BatchAtomic = explain.Rule{
		ID:   "INV-1a.4",
		Says: "every snapshot, also after a crash, sees all of a batch or nothing of it",
	}
	BatchInOrder = explain.Rule{
		ID:   "INV-1a.5",
		Says: "the operations of a batch take effect in order, and a range is [start, end)",
	}
	SnapshotImmutable = explain.Rule{
		ID:   "INV-1a.6",
		Says: "a snapshot never changes",
	}
	IteratorComplete = explain.Rule{
		ID: "INV-1a.7",
		Says: "an iterator returns each pair of its family in [Lower, Upper) once, in the order of bytes, " +
			"and nothing else",
	}
	IteratorPosition = explain.Rule{
		ID:   "INV-1a.8",
		Says: "each move of an iterator ends on the pair that the contract of engine.Iterator names",
	}
	BytesOwned = explain.Rule{
		ID:   "INV-1a.9",
		Says: "the engine shares no memory with its caller, except what Iterator documents",
	}
	ErrorsNamed = explain.Rule{
		ID:   "INV-1a.10",
		Says: "an invalid call returns the documented error and changes nothing",
	}
	Durable = explain.Rule{
		ID:   "INV-1a.11",
		Says: "acknowledged data is there when the engine is opened again",
	}
	SnapshotHoldsEngine = explain.Rule{
		ID:   "INV-1a.12",
		Says: "Close of the engine waits for open snapshots, and only for those",
	}
	DamageReported = explain.Rule{
		ID:   "INV-1a.13",
		Says: "reading a damaged pair returns ErrCorrupt; other pairs stay readable",
	}
	SnapshotConcurrent = explain.Rule{
		ID:   "INV-1a.14",
		Says: "goroutines may share a snapshot, even while one of them closes it, and reads don't leak memory",
	}
	EncodingOrdered = explain.Rule{
		ID:   "INV-1a.15",
		Says: "encoded keys keep their order, and an encoded range has exactly the keys of [start, end)",
	}
)
