package wal

import (
	"fmt"
	"sync/atomic"
)

// owner is the writer of one key: a Journal or an Entries.
type owner interface {
	base() *ownerBase
	// pins reports whether the owner still needs a file in which its highest offset or index is upTo. The caller holds
	// Log.mu.
	pins(upTo uint64) bool
}

type ownerBase struct {
	l        *Log
	key      string
	keySpace uint8

	checkpointBytes *atomic.Int64 // estimated size of the owner's next checkpoint, set by NoteState

	// Guarded by Log.mu.
	id            uint32
	declaredEpoch uint64 // Log.declareEpoch when a record last bound id to key
	forgotten     bool
}

func (s *ownerBase) base() *ownerBase { return s }

func checkKey(key string) error {
	if key == "" || len(key) > maxKeyBytes {
		return fmt.Errorf("wal: key must be 1 to %d bytes, got %d", maxKeyBytes, len(key))
	}
	return nil
}

func (l *Log) newOwnerLocked(space uint8, key string) ownerBase {
	l.lastID++
	return ownerBase{l: l, key: key, keySpace: space, id: l.lastID, checkpointBytes: new(atomic.Int64)}
}

// Journal returns the journal for key, creating it if necessary. A key is 1 to 200 bytes long.
func (l *Log) Journal(key string) (*Journal, error) {
	if err := checkKey(key); err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.journalLocked(key), nil
}

func (l *Log) journalLocked(key string) *Journal {
	j := l.journals[key]
	if j == nil {
		j = &Journal{ownerBase: l.newOwnerLocked(spaceJournal, key)}
		l.journals[key] = j
	}
	return j
}

// Entries returns the entry store for key, creating it if necessary. A key is 1 to 200 bytes long.
func (l *Log) Entries(key string) (*Entries, error) {
	if err := checkKey(key); err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.entriesLocked(key), nil
}

func (l *Log) entriesLocked(key string) *Entries {
	e := l.stores[key]
	if e == nil {
		e = newEntries(l.newOwnerLocked(spaceEntries, key))
		l.stores[key] = e
	}
	return e
}

func (l *Log) forgetLocked(o owner) {
	s := o.base()
	if s.forgotten {
		return
	}
	s.forgotten = true
	if s.keySpace == spaceJournal {
		delete(l.journals, s.key)
	} else {
		if e := l.stores[s.key]; e != nil {
			e.dropCache()
		}
		delete(l.stores, s.key)
	}
}
