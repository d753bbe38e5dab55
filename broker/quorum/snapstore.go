package quorum

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"felix.dev/felix/broker/internal/base/lineage"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/base/iolock"
)

// snapStore is a group's raft.SnapshotStore. It retains only the newest snapshot, in one file. A snapshot from the
// leader is written to disk and takes effect only after the state machine has restored it. Until then, a restart
// resumes from the previous snapshot.
type snapStore struct {
	g   *Group
	fs  vfs.FS
	dir string
	// onPublish is called when a snapshot becomes the newest.
	onPublish func(index, term uint64)

	// senderHistory is the history of the leader whose snapshot is being installed, nil if unknown.
	senderHistory atomic.Pointer[lineage.History]

	publishMu iolock.Mutex // serializes publish; held across disk I/O; acquired before mu

	mu       sync.Mutex
	newest   *raft.SnapshotMeta // metadata of the newest snapshot; nil if there is none
	terms    []lineage.Term     // leader terms of the log up to the newest snapshot
	incoming *incomingSnapshot  // the snapshot being installed, or nil
}

type incomingSnapshot struct {
	meta     *raft.SnapshotMeta
	manifest []byte
}

var (
	_ raft.SnapshotStore = (*snapStore)(nil)
	_ raft.SnapshotSink  = (*snapSink)(nil)
)

// List implements raft.SnapshotStore.
func (s *snapStore) List() ([]*raft.SnapshotMeta, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.newest == nil {
		return nil, nil
	}
	m := *s.newest
	return []*raft.SnapshotMeta{&m}, nil
}

// Open returns a snapshot's metadata and manifest.
func (s *snapStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.mu.Lock()
	a := s.incoming
	s.mu.Unlock()
	if a != nil && a.meta.ID == id {
		m := *a.meta
		return &m, io.NopCloser(bytes.NewReader(a.manifest)), nil
	}
	b, err := vfs.ReadFile(s.fs, filepath.Join(s.dir, id))
	if err != nil {
		return nil, nil, fmt.Errorf("quorum: group %d: snapshot: %w", s.g.id, err)
	}
	h, manifest, err := decodeSnap(b)
	if err != nil {
		return nil, nil, fmt.Errorf("quorum: group %d: snapshot %s: %w", s.g.id, id, err)
	}
	return h.meta(int64(len(manifest))), io.NopCloser(bytes.NewReader(manifest)), nil
}

// Create begins a snapshot, either of the local state machine or received from a leader.
func (s *snapStore) Create(_ raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, _ raft.Transport,
) (raft.SnapshotSink, error) {
	m := &raft.SnapshotMeta{
		Version: raft.SnapshotVersionMax, ID: snapName(index, term), Index: index, Term: term,
		Configuration: configuration, ConfigurationIndex: configurationIndex,
	}
	return &snapSink{s: s, meta: m}, nil
}

// snapSink buffers a manifest. It implements raft.SnapshotSink.
type snapSink struct {
	s       *snapStore
	meta    *raft.SnapshotMeta
	buf     bytes.Buffer
	local   bool            // whether the snapshot is of the local state machine, whose data is already durable
	history lineage.History // this server's history, if local is set
}

var errManifestTooLarge = fmt.Errorf("quorum: manifest exceeds %d bytes", maxManifestBytes)

// Write implements io.Writer.
func (k *snapSink) Write(p []byte) (int, error) {
	if k.buf.Len()+len(p) > maxManifestBytes {
		return 0, errManifestTooLarge
	}
	return k.buf.Write(p)
}

// ID implements raft.SnapshotSink.
func (k *snapSink) ID() string { return k.meta.ID }

// Cancel implements raft.SnapshotSink. There is nothing to undo, because Write only buffers.
func (k *snapSink) Cancel() error { return nil }

// Close stores a local snapshot as the newest. A received snapshot stays pending until the state machine restores it.
func (k *snapSink) Close() error {
	k.meta.Size = int64(k.buf.Len())
	if k.local {
		return k.s.publish(k.meta, k.buf.Bytes(), &k.history)
	}
	k.s.mu.Lock()
	defer k.s.mu.Unlock()
	k.s.incoming = &incomingSnapshot{meta: k.meta, manifest: k.buf.Bytes()}
	return nil
}

// publishIncoming makes the snapshot being installed the newest.
func (s *snapStore) publishIncoming() error {
	s.mu.Lock()
	a := s.incoming
	s.mu.Unlock()
	if a == nil {
		return errors.New("quorum: no snapshot is being installed")
	}
	if err := s.publish(a.meta, a.manifest, s.senderHistory.Load()); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.incoming = nil
	return nil
}

// incomingManifest returns the index and manifest of the snapshot being installed, or 0 and nil.
func (s *snapStore) incomingManifest() (uint64, []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.incoming == nil {
		return 0, nil
	}
	return s.incoming.meta.Index, s.incoming.manifest
}

// errStaleSnapshot rejects a snapshot that is older than the newest, such as a local one that finished after an
// install. Without the error, raft and the log would revert to the older snapshot.
var errStaleSnapshot = errors.New("quorum: a newer snapshot exists")

// publish writes a snapshot to disk, makes it the newest and removes the previous one.
func (s *snapStore) publish(m *raft.SnapshotMeta, manifest []byte, history *lineage.History) error {
	s.publishMu.Lock()
	defer s.publishMu.Unlock()
	s.mu.Lock()
	stale := s.newest != nil && s.newest.Index > m.Index
	s.mu.Unlock()
	if stale {
		return fmt.Errorf("%w: group %d, up to entry %d", errStaleSnapshot, s.g.id, m.Index)
	}
	head := headerOf(m)
	if history != nil {
		head.Terms = history.Prefix(m.Index, m.Term)
	}
	b, err := encodeSnap(head, manifest)
	if err != nil {
		return fmt.Errorf("quorum: group %d: snapshot: %w", s.g.id, err)
	}
	if err := vfs.WriteFileAtomic(s.fs, filepath.Join(s.dir, m.ID), b, 0o600); err != nil {
		return fmt.Errorf("quorum: group %d: snapshot: %w", s.g.id, err)
	}
	s.mu.Lock()
	before := s.newest
	s.newest, s.terms = m, head.Terms
	s.mu.Unlock()
	if before != nil && before.ID != m.ID {
		_ = s.fs.Remove(filepath.Join(s.dir, before.ID)) // the next Open removes a leftover file
	}
	s.onPublish(m.Index, m.Term)
	return nil
}
