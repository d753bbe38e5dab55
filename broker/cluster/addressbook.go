package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"sync"

	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/quorum"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/base/iolock"
)

// BookName is the name of the file in the data directory that stores the [Book].
const BookName = "cluster.json"

// Format versions of the address book file. The layout is the same; a higher version only locks out older releases.
const (
	bookVersion = 1
	// bookVersionImplicit locks out releases at capability.Baseline, which would ignore a recovery or a fence.
	bookVersionImplicit = 2
	// bookVersionFinalized locks out releases up to capability.Implicit. Later releases check bookState.Finalized.
	bookVersionFinalized = 3
)

// Book persists the cluster's id and its members' addresses across restarts. It is available before the
// catalog, so that the metadata group can find its members. It is safe for concurrent use.
type Book struct {
	fs   vfs.FS
	path string

	writeMu iolock.Mutex // serializes writes of the file

	mu            sync.Mutex                 // guards the fields below; never held during disk I/O
	state         bookState                  // the file's contents, including any unwritten changes
	dirty         bool                       // state has changes that were not written because the disk was full
	reportedAddrs map[string]reportedAddress // addresses from status reports, by node; they override state.Brokers
	fromCatalog   map[string]peerAddress     // the catalog's addresses at the last updateFromCatalog, by node
}

type bookState struct {
	Version  int    `json:"version"`
	Cluster  string `json:"cluster,omitempty"`
	Node     string `json:"node,omitempty"`
	Instance string `json:"instance,omitempty"`
	// Founding is set while this broker bootstraps the cluster. Settled is set once the broker has received the
	// catalog; from then on the broker's replica of the metadata group must exist.
	Founding bool `json:"founding,omitempty"`
	Settled  bool `json:"settled,omitempty"`
	// Recovering is set while this broker is the survivor in an unfinished forced recovery.
	Recovering bool `json:"recovering,omitempty"`
	// SupersededBy is the new id of the cluster, if it was recovered without this broker. The broker is then fenced.
	SupersededBy string `json:"superseded_by,omitempty"`
	// Finalized is the cluster's finalized format version. 0 means capability.Baseline.
	Finalized capability.Version `json:"enabled,omitempty"`
	// Since identifies the broker's latest start. nextStartID increases it at every start.
	Since   int64                  `json:"since,omitempty"`
	Brokers map[string]peerAddress `json:"brokers,omitempty"` // by node
	Kafka   map[string]string      `json:"kafka,omitempty"`   // last known Kafka addresses, by node
}

type peerAddress struct {
	Instance string `json:"instance"`
	Peer     string `json:"peer"`
}

// reportedAddress is a peer address from a status report. Since is the start id of the broker at that address. An
// address with a higher Since replaces one with a lower Since.
type reportedAddress struct {
	peerAddress

	Since int64 `json:"since"`
}

// OpenBook reads the address book in dir, which must exist. If there is no file, the broker belongs to no cluster.
func OpenBook(fsys vfs.FS, dir string) (*Book, error) {
	b := &Book{
		fs: fsys, path: filepath.Join(dir, BookName), state: bookState{Version: bookVersion},
		reportedAddrs: make(map[string]reportedAddress), fromCatalog: make(map[string]peerAddress),
	}
	data, err := vfs.ReadFile(fsys, b.path)
	if errors.Is(err, fs.ErrNotExist) {
		return b, nil
	}
	if err != nil {
		return nil, fmt.Errorf("cluster: read %s: %w", b.path, err)
	}
	var p bookState
	switch err := json.Unmarshal(data, &p); {
	case err != nil:
		return nil, permanentError(CodeDamaged, "%s is corrupt (%v): restore the file from a backup; otherwise %s", b.path, err, rebuildAdvice)
	case p.Version > bookVersionFinalized:
		return nil, permanentError(CodeVersion, "%s has format version %d, but this release supports up to %d: upgrade the broker",
			b.path, p.Version, bookVersionFinalized)
	case p.Cluster == "" || p.Node == "" || p.Instance == "":
		return nil, permanentError(CodeDamaged, "%s has no cluster id: restore the file from a backup; otherwise %s", b.path, rebuildAdvice)
	}
	b.state = p
	return b, nil
}

// Cluster returns the id of the broker's cluster, or "" if it has not joined one. Pass this method in peer.Config.
func (b *Book) Cluster() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.state.Cluster
}

// Node returns the name under which the broker joined its cluster, or "" if it has not joined.
func (b *Book) Node() string { return b.current().Node }

// Resolve returns a node's peer address. Pass this method in peer.Config.
func (b *Book) Resolve(node string) (addr string, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if h, ok := b.reportedAddrs[node]; ok {
		return h.Peer, h.Peer != ""
	}
	p, ok := b.state.Brokers[node]
	return p.Peer, ok && p.Peer != ""
}

// owner returns the broker that wrote the address book, or the zero Server if it has not joined a cluster.
func (b *Book) owner() quorum.Server {
	b.mu.Lock()
	defer b.mu.Unlock()
	return quorum.Server{Node: b.state.Node, Instance: b.state.Instance}
}

// bootstrapping reports whether this broker has begun, and not finished, bootstrapping its cluster.
func (b *Book) bootstrapping() bool { return b.current().Founding }

// hasJoined reports whether this broker has ever received its cluster's catalog.
func (b *Book) hasJoined() bool { return b.current().Settled }

// nextStartID stores and returns an id for this start of the broker. The id is the current time, or the previous id
// plus one if the clock was set back. If the disk is full, the id is written later. If the broker restarts before that
// write and its clock was set back, the next id may be lower.
func (b *Book) nextStartID(now int64) (int64, error) {
	b.writeMu.Lock()
	defer b.writeMu.Unlock()
	next := b.current()
	next.Since = max(now, next.Since+1)
	if next.Cluster == "" {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.state = next // kept in memory until setCluster writes the file
		return next.Since, nil
	}
	return next.Since, b.writeOrDefer(next)
}

// setCluster stores the cluster that the broker belongs to. It is called once per data directory.
func (b *Book) setCluster(cluster string, self quorum.Server, bootstrapping bool) error {
	return b.update(func(p *bookState) {
		p.Cluster, p.Node, p.Instance, p.Founding = cluster, self.Node, self.Instance, bootstrapping
	})
}

// update applies change to a copy of the state and atomically replaces the file with the result.
func (b *Book) update(change func(*bookState)) error {
	b.writeMu.Lock()
	defer b.writeMu.Unlock()
	next := b.current()
	change(&next)
	return b.write(next)
}

// Finalized returns the stored finalized format version, or 0 if there is none.
func (b *Book) Finalized() int { return int(b.current().Finalized) }

// finalize raises the stored finalized version, in memory only if the disk is full. The broker must have joined.
func (b *Book) finalize(v capability.Version) error {
	b.writeMu.Lock()
	defer b.writeMu.Unlock()
	next := b.current()
	next.Finalized = max(next.Finalized, v)
	return b.writeOrDefer(next)
}

func (p *bookState) version() int {
	switch {
	case p.Finalized > capability.Implicit:
		return bookVersionFinalized
	case p.Finalized > capability.Baseline, p.Recovering, p.SupersededBy != "":
		return bookVersionImplicit
	}
	return bookVersion
}

// markJoined stores that the broker has received the catalog, which also ends a bootstrap.
func (b *Book) markJoined() error {
	b.writeMu.Lock()
	defer b.writeMu.Unlock()
	next := b.current()
	if next.Settled && !next.Founding {
		return nil
	}
	next.Settled, next.Founding = true, false
	return b.write(next)
}

// updateFromCatalog stores the catalog's broker addresses. An address from a status report, which may be newer, still
// takes precedence unless the catalog has removed or replaced that broker.
func (b *Book) updateFromCatalog(brokers map[string]peerAddress) error {
	b.writeMu.Lock()
	defer b.writeMu.Unlock()
	b.pruneReported(brokers)
	next := b.current()
	if maps.Equal(next.Brokers, brokers) && !b.isDirty() || next.Cluster == "" {
		return nil
	}
	next.Brokers = maps.Clone(brokers)
	return b.writeOrDefer(next)
}

// KafkaAddresses returns the map that SetKafkaAddresses stored. The caller must not modify it.
func (b *Book) KafkaAddresses() map[string]string { return b.current().Kafka }

// SetKafkaAddresses stores the brokers' last known Kafka addresses, by node. The broker must have joined.
func (b *Book) SetKafkaAddresses(addrs map[string]string) error {
	b.writeMu.Lock()
	defer b.writeMu.Unlock()
	next := b.current()
	if maps.Equal(next.Kafka, addrs) {
		return nil
	}
	next.Kafka = addrs
	return b.writeOrDefer(next)
}

// pruneReported discards the reported addresses of brokers that the catalog has removed or replaced.
func (b *Book) pruneReported(brokers map[string]peerAddress) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for node := range b.fromCatalog {
		if _, present := brokers[node]; !present {
			delete(b.reportedAddrs, node)
		}
	}
	for node, p := range brokers {
		if b.fromCatalog[node] == p {
			continue
		}
		// Keep a reported address of the same instance. The catalog may still be replaying old entries, so its address
		// may be the older one.
		if h, ok := b.reportedAddrs[node]; ok && h.Instance != p.Instance {
			delete(b.reportedAddrs, node)
		}
	}
	b.fromCatalog = maps.Clone(brokers)
}

func (b *Book) current() bookState {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.state
}

// mergeReported records addresses from a status report. It skips a broker whose known address has the same or a later
// start id.
func (b *Book) mergeReported(addrs map[string]reportedAddress) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for node, h := range addrs {
		existing, ok := b.reportedAddrs[node]
		if h.Peer == "" || ok && existing.Since >= h.Since {
			continue
		}
		if !ok && len(b.reportedAddrs) >= maxReportedAddresses {
			continue
		}
		b.reportedAddrs[node] = h
	}
}

// maxReportedAddresses limits the nodes whose addresses are learned from status reports. Further nodes are ignored.
const maxReportedAddresses = 1000

func (b *Book) reportedAddresses() map[string]reportedAddress {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.reportedAddrs)
}

// nodes returns the sorted ids of all nodes with a known address.
func (b *Book) nodes() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	known := make(map[string]bool, len(b.state.Brokers))
	for node := range b.state.Brokers {
		known[node] = true
	}
	for node := range b.reportedAddrs {
		known[node] = true
	}
	return slices.Sorted(maps.Keys(known))
}

func (b *Book) isDirty() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.dirty
}

// writeOrDefer is like write, but if the disk is full it updates only the in-memory state, which the next successful
// write persists. The caller must hold b.writeMu.
func (b *Book) writeOrDefer(next bookState) error {
	err := b.write(next)
	if !vfs.IsFull(err) {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.state, b.dirty = next, true
	return nil
}

// write replaces the file atomically. The caller must hold b.writeMu.
func (b *Book) write(next bookState) error {
	next.Version = next.version()
	data, err := json.MarshalIndent(next, "", "  ")
	if err != nil {
		return fmt.Errorf("cluster: encode %s: %w", b.path, err)
	}
	if err := vfs.WriteFileAtomic(b.fs, b.path, append(data, '\n'), 0o600); err != nil {
		return fmt.Errorf("cluster: write %s: %w", b.path, err)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.state, b.dirty = next, false
	return nil
}
