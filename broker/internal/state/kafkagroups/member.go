package kafkagroups

import (
	"bytes"
	"slices"
	"time"

	"felix.dev/felix/broker/wire"
)

// Estimates of the memory of a member and of each element of its lists, beyond their strings and bytes.
const (
	memberOverhead  = 512
	elementOverhead = 96
)

type member struct {
	wire.KafkaMember // Metadata is unused

	order     uint64 // position in the order of joining
	protocols []wire.KafkaBlob
	session   time.Duration
	rebalance time.Duration
	expires   time.Time
	// joined is set if the member has joined the rebalance in progress, and synced if it has sent a sync in this generation.
	joined, synced bool
}

// newMember returns the member that a join describes.
func newMember(m *wire.KafkaGroup, id string) *member {
	k := &member{KafkaMember: m.Member, protocols: m.Protocols, session: millis(m.SessionMS), rebalance: millis(m.RebalanceMS)}
	k.ID, k.Metadata, k.Assignment = id, nil, nil
	if k.rebalance <= 0 { // version 0 of JoinGroup has no rebalance timeout
		k.rebalance = k.session
	}
	return k
}

func millis(n int32) time.Duration { return time.Duration(n) * time.Millisecond }

// size returns the member's memory. A nil member has none.
func (k *member) size() int64 {
	if k == nil {
		return 0
	}
	n := memberOverhead + len(k.ID) + len(k.Instance) + len(k.ClientID) + len(k.Host) + len(k.Assignment)
	for _, p := range k.protocols {
		n += elementOverhead + len(p.Name) + len(p.Data)
	}
	for _, s := range k.Streams {
		n += elementOverhead + len(s)
	}
	return int64(n)
}

// metadata returns the member's metadata for a protocol, and reports whether the member supports the protocol.
func (k *member) metadata(protocol string) ([]byte, bool) {
	for _, p := range k.protocols {
		if p.Name == protocol {
			return p.Data, true
		}
	}
	return nil, false
}

func (k *member) sameProtocols(other *member) bool {
	return slices.EqualFunc(k.protocols, other.protocols, func(a, b wire.KafkaBlob) bool { return a.Name == b.Name && bytes.Equal(a.Data, b.Data) })
}

// counter counts the members that name each protocol or stream.
type counter map[string]int

func (c counter) add(name string, n int) {
	if c[name] += n; c[name] == 0 {
		delete(c, name)
	}
}
