package cache

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"unicode/utf8"

	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/shardstate"
)

// Op is the kind of a write. The values are part of the stored format.
type Op uint8

// The write operations. Only the Manager issues opExpire and opExpireCounters.
const (
	Put Op = iota + 1
	PutIfAbsent
	PutIfVersion
	Delete
	DeleteIfVersion
	Add
	opExpire
	AddWithTTL
	SetCounterTTL
	DeleteCounter
	opExpireCounters
)

// Requires returns the capability that must be enabled before the operation is submitted.
func (op Op) Requires() capability.Capability {
	if op > opExpire {
		return capability.CounterRemoval
	}
	return capability.Base
}

// onCounters reports whether the operation changes counters. Such operations append no records.
func (op Op) onCounters() bool { return op == Add || op > opExpire }

// Write is a change to a key or a counter.
type Write struct {
	Op        Op
	Key       string
	Value     []byte
	TTLMillis *uint64 // nil if the value does not expire
	// Operand is the expected version, or the delta of an addition in two's complement.
	Operand uint64
}

// Result is the outcome of a Write.
type Result struct {
	Applied bool
	// Version is the key's version after the write, or nil if the key is absent.
	Version *uint64
	// Removed is the value that a delete removed, or nil.
	Removed []byte
	// Sum is the counter's value after the write, or the value that DeleteCounter removed.
	Sum int64
	// ExpiresAtMillis is the counter's deadline after the write, or 0 if it has none.
	ExpiresAtMillis uint64
}

// Validate returns an error if the key or the value exceeds its size limit, or if the key is not valid UTF-8.
func Validate(key string, value []byte) error {
	switch {
	case len(key) > wire.MaxCacheKey:
		return rejectionError(wire.CodeLimitExceeded, wire.ReasonCacheKeyTooLarge, "the key has %d bytes; the limit is %d", len(key), wire.MaxCacheKey)
	case len(value) > wire.MaxCacheValue:
		return rejectionError(wire.CodeLimitExceeded, wire.ReasonCacheValueTooLarge, "the value has %d bytes; the limit is %d", len(value), wire.MaxCacheValue)
	case !utf8.ValidString(key):
		return rejectionError(wire.CodeInvalidRequest, "", "the key is not valid UTF-8")
	}
	return nil
}

func rejectionError(code wire.Code, reason, format string, args ...any) error {
	return &stream.Error{Code: code, Retry: wire.RetryFatal, Reason: reason, Message: fmt.Sprintf(format, args...)}
}

// Execute commits a validated write to a shard. It rejects a write that would grow the shard's state beyond maxBytes.
func (w Write) Execute(ctx context.Context, shard *stream.Shard, maxBytes int64) (Result, error) {
	v, err := shard.Execute(ctx, w.Command(maxBytes))
	result, _ := v.(Result)
	return result, err
}

const commandHeaderLen = 17

// Command encodes a validated write as u8 op, u64 operand, u64 size limit and a wire.CacheChange. The change's expiry
// field holds the TTL plus 1, or 0 for no TTL. A change without a TTL can thus be logged without re-encoding.
func (w Write) Command(maxBytes int64) shardstate.Command {
	change := wire.CacheChange{Key: []byte(w.Key), Value: w.Value}
	if w.TTLMillis != nil {
		change.ExpiresAtMillis = min(*w.TTLMillis, math.MaxInt64) + 1
	}
	b := append(make([]byte, 0, commandHeaderLen+wire.CacheChangeOverhead+len(w.Key)+len(w.Value)), byte(w.Op))
	b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, w.Operand), uint64(maxBytes))
	return shardstate.Command{Machine: machine, Appends: !w.Op.onCounters(), Data: wire.AppendCacheChange(b, change)}
}

// command is a decoded Write.
type command struct {
	op       Op
	operand  uint64
	maxBytes int64
	change   wire.CacheChange
	record   []byte // the encoding of change
}

// deadline returns the time at which the command's TTL ends, or 0 if it has none.
func (c *command) deadline(now uint64) uint64 {
	if ttl := c.change.ExpiresAtMillis; ttl != 0 {
		return now + min(ttl-1, math.MaxInt64-now)
	}
	return 0
}

var errMalformed = errors.New("cache: malformed command")

func parseCommand(b []byte) (c command, err error) {
	if len(b) < commandHeaderLen || Op(b[0]) < Put || Op(b[0]) > opExpireCounters {
		return c, errMalformed
	}
	c = command{op: Op(b[0]), operand: binary.BigEndian.Uint64(b[1:]), maxBytes: int64(binary.BigEndian.Uint64(b[9:])), record: b[commandHeaderLen:]}
	if c.change, err = wire.ParseCacheChange(c.record); err != nil || c.change.Deleted {
		return c, errMalformed
	}
	return c, nil
}
