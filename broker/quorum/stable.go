package quorum

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"felix.dev/felix/internal/base/iolock"
)

// StateStore durably stores a group's term, vote and a few other small values.
type StateStore interface {
	// Get returns the value of a key, or nil if the key has none.
	Get(key string) ([]byte, error)
	// Set stores a value. The value is durable if Set returns nil.
	Set(key string, value []byte) error
	Close() error
}

// stableStore is a group's raft.StableStore, which stores the term and the vote. Each value has a checksum.
// Values are cached, so that raft's frequent rewrites of an unchanged term do no I/O.
type stableStore struct {
	g     *Group
	store StateStore

	mu      iolock.Mutex // guards cached and probing; held while the store writes
	cached  map[string][]byte
	probing bool // whether a call of probe is scheduled
	closed  chan struct{}
	once    sync.Once
}

var _ raft.StableStore = (*stableStore)(nil)

// Keys of the state store. raft defines the first three. keyServer identifies the server that owns the state, and
// keyFloor stores the vote floor (see floor.go).
const (
	keyTerm     = "CurrentTerm"
	keyVoteTerm = "LastVoteTerm"
	keyVotedFor = "LastVoteCand"
	keyServer   = "FelixServer"
	keyFloor    = "FelixVoteFloor"
)

// errNotFound reports a missing key. raft matches its text, which must not change.
var errNotFound = errors.New("not found")

// openStable reads all values and checks that they belong to this server. In an empty store, it records this server as
// the owner.
func openStable(g *Group, store StateStore, path string) (*stableStore, error) {
	s := &stableStore{g: g, store: store, cached: map[string][]byte{}, closed: make(chan struct{})}
	for _, key := range []string{keyServer, keyTerm, keyVoteTerm, keyVotedFor, keyFloor} {
		sealed, err := store.Get(key)
		if err != nil {
			return nil, g.damagedError(path, "value "+key, err)
		}
		if sealed == nil {
			continue
		}
		v, ok := stripChecksum(key, sealed)
		if !ok || (key == keyTerm || key == keyVoteTerm) && len(v) != 8 || key == keyFloor && len(v) != 16 {
			return nil, g.damagedError(path, "checksum of value "+key, nil)
		}
		s.cached[key] = v
	}
	self := g.n.cfg.Self.String()
	switch owner, ok := s.cached[keyServer]; {
	case ok && string(owner) != self:
		return nil, g.damagedError(path, fmt.Sprintf("the file belongs to server %s, but this server is %s", owner, self), nil)
	case !ok && len(s.cached) > 0:
		return nil, g.damagedError(path, "the file has no server ID", nil)
	case !ok:
		if err := s.write(keyServer, []byte(self)); err != nil {
			return nil, fmt.Errorf("quorum: group %d: %s: %w", g.id, path, err)
		}
	}
	return s, nil
}

// isFresh reports whether this server has never voted in the group or advanced past term 1.
func (s *stableStore) isFresh() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	term, voted := s.cached[keyTerm], s.cached[keyVoteTerm]
	return voted == nil && (term == nil || binary.BigEndian.Uint64(term) <= 1)
}

// Get implements raft.StableStore.
func (s *stableStore) Get(key []byte) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	v, ok := s.cached[string(key)]
	if !ok {
		return nil, errNotFound
	}
	return append([]byte(nil), v...), nil
}

// GetUint64 implements raft.StableStore.
func (s *stableStore) GetUint64(key []byte) (uint64, error) {
	v, err := s.Get(key)
	if err != nil || len(v) != 8 {
		return 0, errNotFound
	}
	return binary.BigEndian.Uint64(v), nil
}

// Set stores a value, which is durable if Set returns nil.
func (s *stableStore) Set(key, value []byte) error { return s.write(string(key), value) }

// SetUint64 stores a number. raft panics if it cannot store its term, so a failed write of the term is retried, and the
// group is reported as stuck meanwhile. If the group closes first, SetUint64 returns nil without storing the term. That
// is safe because the log then rejects all writes and no responses are sent.
func (s *stableStore) SetUint64(key []byte, value uint64) error {
	k := string(key)
	v := binary.BigEndian.AppendUint64(nil, value)
	if _, err := s.Get(key); err != nil && value == 0 {
		return nil // a missing value already means 0
	}
	for {
		err := s.write(k, v)
		if err == nil || k != keyTerm {
			return err
		}
		select {
		case <-s.closed:
			return nil
		case <-time.After(retryDelay):
		}
	}
}

// retryDelay is the delay before a failed storage operation or request is retried.
const retryDelay = 200 * time.Millisecond

func (s *stableStore) write(key string, value []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if v, ok := s.cached[key]; ok && string(v) == string(value) {
		return nil
	}
	select {
	case <-s.closed:
		return ErrClosed
	default:
	}
	stop := s.g.watchdog.begin(componentState)
	err := s.store.Set(key, addChecksum(key, value))
	stop(err)
	if err != nil {
		if !s.probing && s.cached[keyServer] != nil {
			s.probing = true
			time.AfterFunc(retryDelay, s.probe)
		}
		return fmt.Errorf("quorum: group %d: state store: %w", s.g.id, err)
	}
	s.cached[key] = append([]byte(nil), value...)
	return nil
}

// probe rewrites an unchanged value until the store works again, and then clears the watchdog's failure. raft does not
// retry a failed write of a vote, so the replica would otherwise stay stuck until the next term.
func (s *stableStore) probe() {
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-s.closed:
		return
	default:
	}
	if s.store.Set(keyServer, addChecksum(keyServer, s.cached[keyServer])) != nil {
		time.AfterFunc(retryDelay, s.probe)
		return
	}
	s.probing = false
	s.g.watchdog.forgetFailure(componentState)
}

// close waits for a write in progress and closes the store.
func (s *stableStore) close() error {
	s.interrupt()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.store.Close()
}

// interrupt rejects further writes and unblocks a SetUint64 that is retrying.
func (s *stableStore) interrupt() { s.once.Do(func() { close(s.closed) }) }

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// addChecksum puts a CRC-32C of key and value before the value.
func addChecksum(key string, value []byte) []byte {
	sum := crc32.Update(crc32.Checksum([]byte(key), castagnoli), castagnoli, value)
	return append(binary.BigEndian.AppendUint32(make([]byte, 0, 4+len(value)), sum), value...)
}

// stripChecksum reverses addChecksum, and reports whether the checksum is valid.
func stripChecksum(key string, sealed []byte) ([]byte, bool) {
	if len(sealed) < 4 {
		return nil, false
	}
	sum := crc32.Update(crc32.Checksum([]byte(key), castagnoli), castagnoli, sealed[4:])
	return sealed[4:], sum == binary.BigEndian.Uint32(sealed)
}
