// Faults that a test can inject: a crash, a failed sync, a flipped bit.

package mem

// Crash simulates a process exit or a power failure. A random prefix of the unsynced records
// survives. The next record may be torn: truncated at a random byte, or left with a zero-filled
// hole. From then on, calls to the open engine and reads through its snapshots and iterators fail
// with engine.ErrClosed.
func (d *Disk) Crash() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.disown()
	unsynced := len(d.records) - d.durable
	lost := d.durable + d.rng.IntN(unsynced+1) // the first lost record, or len(d.records) if none is lost
	var torn []byte
	if lost < len(d.records) && d.rng.IntN(2) == 0 {
		torn = d.tear(d.records[lost])
	}
	d.truncate(lost)
	if len(torn) > 0 {
		d.records = append(d.records, torn)
		d.stats.BytesUsed += int64(len(torn))
	}
}

// FailSync makes the next sync fail with err. The records covered by that sync don't become
// durable. On a real disk, a later successful sync would not make them durable either, so the
// engine must not sync again.
func (d *Disk) FailSync(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.syncErr = err
}

// FlipBit flips a random bit on the disk and reports whether there was a bit to flip. Get and
// iterators detect the corruption in any value they read, and the next Open detects it in any
// durable record.
func (d *Disk) FlipBit() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stats.BytesUsed == 0 {
		return false
	}
	at := d.rng.Int64N(d.stats.BytesUsed) // an offset into the concatenated records
	bit := byte(1) << d.rng.IntN(8)
	for _, rec := range d.records {
		if at < int64(len(rec)) {
			rec[at] ^= bit
			return true
		}
		at -= int64(len(rec))
	}
	return false
}

// tear returns rec as an interrupted write would leave it: truncated, or with a zero-filled hole.
func (d *Disk) tear(rec []byte) []byte {
	if d.rng.IntN(2) == 0 {
		return rec[:d.rng.IntN(len(rec))]
	}
	torn := append([]byte{}, rec...)
	from := d.rng.IntN(len(torn))
	holeBytes := 1 + d.rng.IntN(len(torn)-from)
	clear(torn[from : from+holeBytes])
	return torn
}

// disown marks the open engine, if any, as dead, so that another engine can open the disk. The
// caller must hold mu.
func (d *Disk) disown() {
	if d.owner != nil {
		d.owner.dead = true
		d.owner = nil
	}
}
