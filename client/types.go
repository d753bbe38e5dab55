package client

import (
	"errors"
	"fmt"
	"strconv"

	"felix.dev/felix/broker/wire"
)

// Stream identifies a stream within the client's tenant.
type Stream struct {
	Namespace string
	Name      string
}

// String returns "namespace/name".
func (s Stream) String() string { return s.Namespace + "/" + s.Name }

// validate checks what the wire can carry; whether the stream exists is the broker's to say.
func (s Stream) validate() error {
	var errs []error
	for _, p := range []struct{ part, value string }{{"namespace", s.Namespace}, {"name", s.Name}} {
		switch {
		case p.value == "":
			errs = append(errs, fmt.Errorf("felix: stream %s is empty", p.part))
		case len(p.value) > maxNameLen:
			errs = append(errs, fmt.Errorf("felix: stream %s is %d bytes long, the limit is %d", p.part, len(p.value), maxNameLen))
		}
	}
	return errors.Join(errs...)
}

// maxNameLen is what the u16 length of a name on the wire can say.
const maxNameLen = 1<<16 - 1

// Message is one record to publish. The client copies its content before Publish returns, so it may be
// reused at once.
type Message struct {
	// Key routes the record to a shard, and is stored with it.
	Key []byte
	// Keyed routes the message by Key even if Key is empty. A non-empty Key implies Keyed. Messages without a key are
	// sent to shard 0.
	Keyed   bool
	Payload []byte
	// Headers are stored with the record: up to 64, of 64 KiB in total. If the broker cannot store them, the batch fails.
	Headers []Header
}

func (m *Message) keyed() bool { return m.Keyed || len(m.Key) > 0 }

// Receipt is the broker's acknowledgement of a record.
type Receipt struct {
	// Offset is the record's offset in its shard. It is valid if HasOffset is true, which is never the case for an
	// Unacked publisher.
	Offset    uint64
	HasOffset bool
}

// Event is one delivered record.
type Event struct {
	// Offset is the record's offset in its shard. It is valid if HasOffset is true.
	Offset    uint64
	HasOffset bool
	// Payload is the record's content. Subscription.Next returns a copy. Subscription.NextBatch returns a slice that is
	// valid only until the next read.
	Payload []byte
	// Skipped is the number of offsets immediately before Offset that brokers used for control records. It does not
	// indicate data loss.
	Skipped uint64
	// Gap is the number of records missed immediately before this one, because the subscriber fell behind or retention
	// removed them (see SubscribeConfig.SkipLost). It is normally 0.
	Gap uint64
	// Metadata is nil unless SubscribeConfig.Metadata is set or the event comes from Client.Read. The caller owns it.
	Metadata *Metadata
}

// Start is the start position of a subscription. The zero value is Latest.
type Start struct {
	kind   startKind
	offset uint64
}

type startKind uint8

const (
	startLatest startKind = iota
	startEarliest
	startAt
)

// Latest starts at the end of the shard, so that only new records are delivered.
func Latest() Start { return Start{} }

// Earliest starts at the oldest record that is still retained.
func Earliest() Start { return Start{kind: startEarliest} }

// At starts at offset, inclusive. Subscribe returns a *CursorError if the offset is no longer retained or is past
// the end of the shard.
func At(offset uint64) Start { return Start{kind: startAt, offset: offset} }

// String returns "latest", "earliest" or the offset in decimal.
func (s Start) String() string {
	switch s.kind {
	case startLatest:
		return "latest"
	case startEarliest:
		return "earliest"
	case startAt:
		return strconv.FormatUint(s.offset, 10)
	}
	return "invalid"
}

func (s Start) wire() wire.Start {
	switch s.kind {
	case startEarliest:
		return wire.Start{Kind: wire.StartEarliest}
	case startAt:
		return wire.StartAt(s.offset)
	case startLatest:
	}
	return wire.Start{}
}

// Shards holds a stream's shard count and the method that maps keys to shards.
type Shards struct {
	Count   uint32
	Routing wire.Routing
}

// Description holds the stream metadata that a relay needs.
type Description struct {
	Shards
	// Details holds the stream's settings. It is nil if the broker does not report them.
	Details *wire.StreamDetails
}

// Broker is an entry in a cluster's topology.
type Broker struct {
	NodeID string
	Addr   string
}

// ShardOwner identifies the leader of a shard.
type ShardOwner struct {
	Shard      uint32
	NodeID     string // empty if there is no leader, or the broker is not in a cluster
	Addr       string // empty if not known
	Generation uint64
	// Unavailable is the reason the shard has no leader. It is empty if there is a leader.
	Unavailable string
}
