package cluster

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/notify"
	"felix.dev/felix/broker/quorum"
)

// entryVersion is the format version of the metadata group's entries and manifests. See
// docs/internals/formats/cluster.md.
const entryVersion = 1

// maxRecentIDs is the number of applied entry ids retained for deduplication. A short history suffices, because a
// proposal is retried only within seconds.
const maxRecentIDs = 1024

// logEntry is an entry of the metadata group.
type logEntry struct {
	Version int             `json:"v"`
	ID      string          `json:"id"`      // random id that deduplicates a retried proposal
	Command json.RawMessage `json:"command"` // encoded by catalog.EncodeCommand
	// Term, if not 0, is the only Raft term in which the entry takes effect.
	Term uint64 `json:"term,omitempty"`
}

// manifest is a snapshot of the metadata group.
type manifest struct {
	Version int      `json:"v"`
	Index   uint64   `json:"index"`            // last applied log index
	Recent  []string `json:"recent,omitempty"` // recently applied entry ids, oldest first
	State   []byte   `json:"state"`
}

// stateMachine is the Raft state machine of the metadata group. Its state is the catalog.
type stateMachine struct {
	onChange  func(*catalog.State) // called after every change, in order; must not block
	onFailure func(error)          // called when an entry cannot be decoded

	state atomic.Pointer[catalog.State]

	// Only the applying goroutine uses recentIDs and failure.
	recentIDs []string
	failure   error // why an entry could not be applied; once set, no further entries are applied

	mu            sync.Mutex
	waiters       map[string]chan applyResult // receive the results of proposals, by entry id; capacity 1
	index         uint64                      // last applied log index
	indexAdvanced notify.Signal
}

type applyResult struct {
	index  uint64
	result catalog.Result
}

var _ quorum.Machine = (*stateMachine)(nil)

func newMachine(onChange func(*catalog.State), onFailure func(error)) *stateMachine {
	m := &stateMachine{onChange: onChange, onFailure: onFailure, waiters: make(map[string]chan applyResult)}
	m.state.Store(catalog.New())
	return m
}

// newEntry encodes a command and its timestamp as a log entry. Pass the returned id to addWaiter to receive the result.
func newEntry(cmd catalog.Command, term uint64, at time.Time) (id string, data []byte, err error) {
	command, err := catalog.EncodeCommand(cmd, at)
	if err != nil {
		return "", nil, fmt.Errorf("cluster: encode command: %w", err)
	}
	var b [16]byte
	_, _ = rand.Read(b[:]) // crypto/rand.Read never fails
	id = hex.EncodeToString(b[:])
	data, err = json.Marshal(logEntry{Version: entryVersion, ID: id, Command: command, Term: term})
	return id, data, err
}

// Recover loads this broker's latest snapshot, if there is one.
func (m *stateMachine) Recover(data []byte) error {
	if data == nil {
		return nil
	}
	return m.loadManifest(data)
}

func (m *stateMachine) loadManifest(data []byte) error {
	var from manifest
	if err := json.Unmarshal(data, &from); err != nil {
		return fmt.Errorf("cluster: read manifest of the catalog: %w", err)
	}
	if from.Version > entryVersion {
		return permanentError(CodeVersion, "the catalog's manifest has format version %d, but this release supports up to %d: upgrade the broker",
			from.Version, entryVersion)
	}
	st, err := catalog.DecodeState("the catalog's manifest", from.State)
	if err != nil {
		return fmt.Errorf("cluster: read manifest of the catalog: %w", err)
	}
	m.recentIDs = from.Recent
	m.advance(st, from.Index, "", catalog.Result{})
	return nil
}

// Apply applies a log entry. An entry that cannot be decoded comes from a later release. Skipping such an entry would
// make this broker's catalog diverge, so the state machine stops applying entries.
func (m *stateMachine) Apply(index, term uint64, data []byte) any {
	st := m.state.Load()
	if m.failure != nil {
		return applyResult{index: index, result: catalog.Result{Err: m.failure}}
	}
	if at, _ := m.appliedIndex(); index <= at {
		return applyResult{index: index} // the recovered snapshot already includes this entry
	}
	e, err := readEntry(data)
	if err != nil {
		return m.failAt(index, err)
	}
	if slices.Contains(m.recentIDs, e.ID) {
		m.advance(st, index, "", catalog.Result{})
		return applyResult{index: index}
	}
	if e.Term != 0 && e.Term != term {
		stale := catalog.Result{Err: catalog.ErrStale}
		m.advance(st, index, e.ID, stale)
		return applyResult{index: index, result: stale}
	}
	next, result, err := st.ApplyEncoded(index, e.Command)
	if err != nil {
		return m.failAt(index, err)
	}
	m.recentIDs = append(m.recentIDs, e.ID)
	if len(m.recentIDs) > maxRecentIDs {
		m.recentIDs = m.recentIDs[len(m.recentIDs)-maxRecentIDs:]
	}
	m.advance(next, index, e.ID, result)
	return applyResult{index: index, result: result}
}

func (m *stateMachine) failAt(index uint64, err error) applyResult {
	m.failure = permanentError(CodeVersion, "this release cannot read catalog entry %d (%v): upgrade to the release that the other brokers run", index, err)
	m.onFailure(m.failure)
	return applyResult{index: index, result: catalog.Result{Err: m.failure}}
}

func readEntry(data []byte) (logEntry, error) {
	var e logEntry
	if err := json.Unmarshal(data, &e); err != nil {
		return e, err
	}
	if e.Version > entryVersion {
		return e, fmt.Errorf("version %d", e.Version)
	}
	return e, nil
}

// advance publishes a new state and applied index. It sends the result to the waiter for the given entry id, if any.
func (m *stateMachine) advance(st *catalog.State, index uint64, id string, result catalog.Result) {
	before := m.state.Swap(st)
	if before.Version() != st.Version() {
		m.onChange(st)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if w := m.waiters[id]; w != nil {
		delete(m.waiters, id)
		w <- applyResult{index: index, result: result}
	}
	if index > m.index {
		m.index = index
		m.indexAdvanced.Notify()
	}
}

// addWaiter returns a channel that receives an entry's result once the entry is applied locally, and a function that
// unregisters the channel.
func (m *stateMachine) addWaiter(id string) (outcome <-chan applyResult, unregister func()) {
	w := make(chan applyResult, 1)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.waiters[id] = w
	return w, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.waiters, id)
	}
}

// appliedIndex returns the applied index and a channel that is closed when the index advances.
func (m *stateMachine) appliedIndex() (uint64, <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.index, m.indexAdvanced.Next()
}

// Snapshot captures the current state, which is immutable.
func (m *stateMachine) Snapshot() (quorum.Snapshot, error) {
	if m.failure != nil {
		return nil, m.failure // the undecodable entry must not be compacted away
	}
	index, _ := m.appliedIndex()
	return &snapshot{index: index, state: m.state.Load(), recentIDs: slices.Clone(m.recentIDs)}, nil
}

// Restore installs another broker's snapshot. The manifest contains the whole state.
func (m *stateMachine) Restore(_ uint64, data []byte, _ quorum.Server) error {
	if data == nil {
		return errors.New("cluster: the catalog manifest is empty")
	}
	return m.loadManifest(data)
}

type snapshot struct {
	index     uint64
	state     *catalog.State
	recentIDs []string
}

// Persist encodes the state as a manifest. The caller stores the manifest durably.
func (s *snapshot) Persist() ([]byte, error) {
	st, err := s.state.Encode()
	if err != nil {
		return nil, fmt.Errorf("cluster: encode catalog: %w", err)
	}
	return json.Marshal(manifest{Version: entryVersion, Index: s.index, Recent: s.recentIDs, State: st})
}

// Release does nothing, because the snapshot holds only memory.
func (s *snapshot) Release() {}
