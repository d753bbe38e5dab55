package broker

import (
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/peer/pki"
	"felix.dev/felix/broker/quorum"
	"felix.dev/felix/broker/server"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/wal"
)

// diskInfoEvery is how often the machine is looked at.
const diskInfoEvery = 5 * time.Second

// nodeInfo collects the information that a broker reports about itself: to its peers in a
// cluster, or through the admin API on a relay. A separate goroutine reads the disk, so
// that a hung disk cannot block status reports.
type nodeInfo struct {
	b       *Broker
	started time.Time
	server  atomic.Pointer[server.Server] // nil: no clients yet
	slow    atomic.Pointer[diskInfo]
	fill    atomic.Uint64 // of queues: the bits of a float64
	done    chan struct{} // closed when run has ended; nil: it was not begun
}

// diskInfo is the part of the node information that requires disk I/O.
type diskInfo struct {
	ready        bool
	disk         admin.Disk
	certificates []admin.Certificate
}

func newNodeInfo(b *Broker) *nodeInfo {
	f := &nodeInfo{b: b, started: time.Now()}
	f.slow.Store(&diskInfo{})
	return f
}

// begin has the machine looked at until the broker is down.
func (f *nodeInfo) begin() {
	f.done = make(chan struct{})
	go func() {
		defer close(f.done)
		f.run()
	}()
}

// end waits until nobody looks any more, or leaves whom a disk holds up behind.
func (f *nodeInfo) end() {
	if f.done == nil {
		return
	}
	timeout := time.NewTimer(time.Second)
	defer timeout.Stop()
	select {
	case <-f.done:
	case <-timeout.C:
	}
}

// run looks at the machine until the broker is down.
func (f *nodeInfo) run() {
	tick := time.NewTicker(diskInfoEvery)
	defer tick.Stop()
	for {
		f.look()
		select {
		case <-tick.C:
		case <-f.b.down:
			return
		}
	}
}

func (f *nodeInfo) look() {
	f.lookAtQueues()
	m := f.b.member
	next := diskInfo{ready: f.b.ready() && (m == nil || m.check().Ready), certificates: f.certificates()}
	var err error
	if m != nil {
		next.disk.Total, next.disk.Free, err = diskSpace(f.b.cfg.DataDir)
		if trouble := f.troubleWriting(); trouble != nil {
			err = trouble
		}
	}
	if err != nil {
		next.disk.Problem, next.disk.Full = err.Error(), vfs.IsFull(err)
	}
	f.slow.Store(&next)
}

// encoded are the facts as the others get them.
func (f *nodeInfo) encoded() json.RawMessage {
	slow := f.slow.Load()
	out := admin.BrokerFacts{Started: f.started, Ready: slow.ready, Disk: slow.disk, Certificates: slow.certificates}
	if s := f.server.Load(); s != nil {
		n := s.Network()
		out.Clients = s.Stats().Connections
		out.UDP = admin.UDPBuffers{Wanted: n.WantedBuffer, Receive: n.ReadBuffer, Send: n.WriteBuffer}
		out.Load = f.load()
	}
	data, err := json.Marshal(out)
	if err != nil {
		return nil // it has a form for whatever is in it
	}
	return data
}

// decodeNodeInfo reads what encoded gave; nil: nothing was said, or in another form.
func decodeNodeInfo(data json.RawMessage) *admin.BrokerFacts {
	if len(data) == 0 {
		return nil
	}
	var out admin.BrokerFacts
	if json.Unmarshal(data, &out) != nil {
		return nil
	}
	return &out
}

// troubleWriting is why something cannot be written at present; nil: nothing is known.
func (f *nodeInfo) troubleWriting() error {
	m := f.b.member
	// The metadata group is there before the catalog is, which it may be what waits for room.
	groups := append([]catalog.Group{{ID: catalog.MetadataGroup}}, m.cluster.State().Groups()...)
	for i := range groups {
		q, here := m.cluster.Group(groups[i].ID)
		if !here {
			continue
		}
		if e, ok := errors.AsType[*quorum.StuckError](q.State().Stuck); ok && e.Err != nil {
			return fmt.Errorf("raft group %s: %w", e.What, e.Err)
		}
	}
	for _, v := range f.b.streams.all() {
		for _, k := range v.here() {
			if k.health == nil {
				continue // in memory
			}
			if r := k.health.refused.Load(); r != nil {
				return fmt.Errorf("log of stream %s: %w", v.entry.Spec.Name, r.err)
			}
		}
	}
	if err := f.b.wal.Stats().Err; errors.Is(err, wal.ErrPoisoned) {
		return err
	}
	return nil
}

// certificates are those in use.
func (f *nodeInfo) certificates() []admin.Certificate {
	served := admin.Certificate{Name: "server"}
	if c, err := f.b.cert.Certificate(nil); err == nil && c.Leaf != nil {
		served.Serial, served.NotAfter = pki.Serial(c.Leaf), c.Leaf.NotAfter
	}
	out := []admin.Certificate{served}
	if m := f.b.member; m != nil {
		peer := admin.Certificate{Name: "peer", Trusts: m.files.Trusts()}
		if c, err := m.files.Certificate(); err == nil && c.Leaf != nil {
			peer.Serial, peer.NotAfter = pki.Serial(c.Leaf), c.Leaf.NotAfter
		}
		out = append(out, peer)
	}
	if f.b.adminCAs != nil {
		out = append(out, admin.Certificate{Name: "admin", Trusts: f.b.adminCAs.Serials()})
	}
	return out
}
