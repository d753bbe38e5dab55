package wire

import "iter"

// KeyRun is a sequence of consecutive records of a batch that have the same key and attributes.
type KeyRun struct {
	First, Count uint32 // index of the first record in the batch, and the number of records
	Bytes        []byte // the records, encoded as in Records.Bytes
	Attributes
}

// KeyRuns yields the runs of a well-formed region that have a key. They alias r, and are valid until the next one.
func (r Records) KeyRuns() iter.Seq[*KeyRun] {
	return func(yield func(*KeyRun) bool) {
		var run KeyRun
		for c, rest := r.Meta.runs(), r.Bytes; c.more(); run.First += run.Count {
			run.Count, _ = c.readRun(&run.Attributes)
			begin := rest
			for range run.Count {
				_, rest, _ = cutRecord(rest, recordOverhead)
			}
			if run.Bytes = begin[:len(begin)-len(rest)]; run.Keyed && run.Count > 0 && !yield(&run) {
				return
			}
		}
	}
}
