package kafkagroups

import (
	"bytes"
	"compress/flate"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"felix.dev/felix/broker/wire"
)

// maxSnapshotBytes limits a decompressed snapshot.
const maxSnapshotBytes = 2 * maxGroupBytes

// snapshot is the stored part of a group; see docs/internals/formats/kafka-groups.md.
type snapshot struct {
	State        string           `json:"state"`
	Generation   int32            `json:"generation"`
	ProtocolType string           `json:"protocol_type"`
	Protocol     string           `json:"protocol"`
	Leader       string           `json:"leader"`
	Members      []memberSnapshot `json:"members"` // in the order of joining
}

type memberSnapshot struct {
	wire.KafkaMember

	Protocols   []wire.KafkaBlob `json:"protocols"`
	SessionMS   int32            `json:"session_ms"`
	RebalanceMS int32            `json:"rebalance_ms"`
}

// snapshot shares only slices that the group never modifies.
func (g *group) snapshot() *snapshot {
	s := &snapshot{State: g.state, Generation: g.generation, ProtocolType: g.protocolType, Protocol: g.protocol, Leader: g.leader}
	for _, k := range g.sorted() {
		s.Members = append(s.Members, memberSnapshot{k.KafkaMember, k.protocols, int32(k.session.Milliseconds()), int32(k.rebalance.Milliseconds())})
	}
	return s
}

// snapshotEncoder reuses a compressor, which is much larger than most snapshots. The zero value is ready to use.
type snapshotEncoder struct{ compressor *flate.Writer }

func (e *snapshotEncoder) encode(s *snapshot) []byte {
	// The level is valid, and writes to a buffer cannot fail.
	var out bytes.Buffer
	if e.compressor == nil {
		e.compressor, _ = flate.NewWriter(nil, flate.DefaultCompression)
	}
	e.compressor.Reset(&out)
	_ = errors.Join(json.NewEncoder(e.compressor).Encode(s), e.compressor.Close())
	return bytes.Clone(out.Bytes())
}

// restoreGroup returns the group of an encoded snapshot. Sessions and the timeout of a rebalance start again.
func restoreGroup(data []byte, now time.Time) (*group, error) {
	var s snapshot
	if err := json.NewDecoder(io.LimitReader(flate.NewReader(bytes.NewReader(data)), maxSnapshotBytes)).Decode(&s); err != nil {
		return nil, fmt.Errorf("decode the membership: %w", err)
	}
	if len(s.Members) == 0 || !slices.Contains([]string{StatePreparing, StateCompleting, StateStable}, s.State) {
		return nil, fmt.Errorf("invalid state %.32q with %d members", s.State, len(s.Members))
	}
	g := newGroup(time.Time{})
	g.state, g.generation, g.protocolType, g.protocol, g.leader = s.State, s.Generation, s.ProtocolType, s.Protocol, s.Leader
	for i, m := range s.Members {
		join := &wire.KafkaGroup{Member: m.KafkaMember, ProtocolType: s.ProtocolType, Protocols: m.Protocols, SessionMS: m.SessionMS, RebalanceMS: m.RebalanceMS}
		if m.ID == "" || g.members[m.ID] != nil || g.instances[m.Instance] != "" || len(m.Protocols) == 0 || !g.compatible(join, nil) {
			return nil, fmt.Errorf("member %d has no unique ID or no common protocol", i)
		}
		k := newMember(join, m.ID)
		k.Assignment, k.synced = m.Assignment, s.State == StateStable
		g.replace(nil, k)
		g.renew(k, now)
	}
	if g.state != StateStable {
		g.startDeadline(now, 0)
	}
	return g, nil
}
