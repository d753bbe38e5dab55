package ledger

// Audit checks a second read of the whole stream against the ledger.
type Audit struct {
	ledger *Ledger
	seen   []map[uint64]bool // record numbers seen, indexed by publisher
	// Read counts the records of this run. Repeated and Misplaced have the same meaning as in report.Report.
	Read, Repeated, Misplaced uint64
}

// Audit starts an audit. The result is not safe for concurrent use.
func (l *Ledger) Audit() *Audit {
	a := &Audit{ledger: l, seen: make([]map[uint64]bool, len(l.publishers))}
	for i := range a.seen {
		a.seen[i] = map[uint64]bool{}
	}
	return a
}

// Take adds a record of the second read to the audit. It ignores the records of other runs.
func (a *Audit) Take(payload []byte, offset uint64) {
	l := a.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	account, number, ok := l.lookupRecord(payload)
	if !ok {
		return
	}
	a.Read++
	for i := range l.publishers {
		if account != &l.publishers[i] {
			continue
		}
		if a.seen[i][number] {
			a.Repeated++
		}
		a.seen[i][number] = true
	}
	if known := account.offset[number]; known != 0 && known != offset+1 {
		a.Misplaced++
	}
}

// Lost returns the number of acknowledged records that the audit has not seen.
func (a *Audit) Lost() (n uint64) {
	a.ledger.mu.Lock()
	defer a.ledger.mu.Unlock()
	for i, account := range a.ledger.publishers {
		for number, s := range account.state {
			if s&acked != 0 && !a.seen[i][uint64(number)] {
				n++
			}
		}
	}
	return n
}
