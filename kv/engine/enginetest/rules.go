// The rules that an engine must follow. Every test failure names one of them. The handout
// labs/handouts/1a.md explains them under the same IDs.

package enginetest

import "tinykv/internal/explain"

// The rules that a failure can name.
var (
	ReadsNewest = explain.Rule{
		ID:   "INV-1a.1",
		Says: "a read returns the newest value written before its snapshot was taken",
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
		Says: "every snapshot, and every restart after a crash, sees either all of a batch or none of it",
	}
	BatchInOrder = explain.Rule{
		ID:   "INV-1a.5",
		Says: "the operations of a batch take effect in order. A range includes its start and excludes its end",
	}
	SnapshotImmutable = explain.Rule{
		ID:   "INV-1a.6",
		Says: "a snapshot never changes",
	}
	IteratorComplete = explain.Rule{
		ID:   "INV-1a.7",
		Says: "an iterator returns each pair of its family in [Lower, Upper) once, in byte order, and nothing else",
	}
	IteratorPosition = explain.Rule{
		ID:   "INV-1a.8",
		Says: "each iterator move lands on the pair that the engine.Iterator contract specifies",
	}
	BytesOwned = explain.Rule{
		ID:   "INV-1a.9",
		Says: "the engine shares no memory with its caller, except as documented on Iterator",
	}
	ErrorsNamed = explain.Rule{
		ID:   "INV-1a.10",
		Says: "a rejected call returns a documented error and changes nothing",
	}
	Durable = explain.Rule{
		ID:   "INV-1a.11",
		Says: "acknowledged writes are still there when the engine is reopened",
	}
	SnapshotHoldsEngine = explain.Rule{
		ID:   "INV-1a.12",
		Says: "an open snapshot keeps the engine open. A closed one doesn't",
	}
	DamageReported = explain.Rule{
		ID: "INV-1a.13",
		Says: "reading a corrupt pair returns engine.ErrCorrupt, never a value, engine.ErrNotFound or the end of the " +
			"range. Other pairs are unaffected",
	}
	SnapshotConcurrent = explain.Rule{
		ID: "INV-1a.14",
		Says: "multiple goroutines may read from a snapshot concurrently, even while another one is closing it. " +
			"Reads leave nothing behind in memory",
	}
	EncodingOrdered = explain.Rule{
		ID:   "INV-1a.15",
		Says: "encoding preserves key order, and an encoded range contains exactly the keys in [start, end)",
	}
)
