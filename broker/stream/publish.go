package stream

import (
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/shardstate"
)

// Publish is a request to append one batch to a shard.
type Publish struct {
	// Records has at least one record. The caller must not modify or free it until Done is called.
	Records wire.Records
	// Compressed, if not nil, is the same batch in the encoding that a Durable or Quorum shard stores instead. Only the
	// broker sets it, and Records may then have only its Count. It must stay valid until Done is called.
	Compressed []byte
	// Key is the routing key, if Keyed is set. It must stay valid until Done is called.
	Keyed bool
	Key   []byte
	// PinnedShards is the shard count that the publisher fixed for routing keys, or 0 to use the current count.
	PinnedShards uint32
	// ExactPin makes a relay forward the pin with wire.PinShards.Exact, and report wire.ReasonShardsSealed as EpochSealed.
	ExactPin bool
	// Epoch is the epoch of the stream in which the batch was routed, or 0 if no seal applies to the batch.
	Epoch uint32
	// Shard is the shard number that the publisher chose explicitly, or nil if the broker routes the batch.
	Shard *uint32
	// If HasProducer is set, the batch is deduplicated by Producer and Sequence, with the rule that its metadata selects.
	HasProducer        bool
	Producer, Sequence uint64
	// Done is called exactly once, on any goroutine, even during Shard.Publish. It must not block or call the shard.
	Done func(Result)

	// Command is set by Submit. Records then contains the command's data, so that size limits apply to the command.
	Command *shardstate.Command

	isControl  bool            // whether this is a control record, which takes one offset and is never delivered
	sequencing wire.Sequencing // the rule for Sequence, if HasProducer is set
	digest     uint64          // hash of Records, if HasProducer is set and batches are numbered
	offset     uint64          // offset of the first record, once assigned
	queuedAt   time.Time       // when the publish was queued; zero unless it may have to wait
}

// Result is the outcome of a Publish: the offset of its first record, or an *Error or *RefusedError. Owner is set if
// another broker wrote the batch.
type Result struct {
	Offset uint64
	Err    error
	Owner  *Owner
	Value  any // the result of a command
	// Duplicates lists the records that were not stored because of their message IDs. Offset applies to the others.
	Duplicates wire.EncodedDuplicates
}
