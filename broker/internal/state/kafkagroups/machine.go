package kafkagroups

import (
	"encoding/binary"
	"fmt"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/shardstate"
)

// These constants are part of the replicated format, which docs/internals/formats/kafka-groups.md describes.
const (
	opCommit = 1
	opDelete = 2
	opTouch  = 3 // marks groups as used
	opExpire = 4 // deletes groups that were last used before a cutoff
	opSimple = 5 // a commit of a client that is not a member

	opExtended = 0x80 // added to the operation if extra days follow the header

	// MaxGroupsPerShard limits the Kafka groups with an offset on one shard.
	MaxGroupsPerShard = 10_000
	// fenceLife is how long a stored fence rejects older commits. It far exceeds the life of a request. It ends because
	// a forced recovery can give a shard a coordinator whose term is lower.
	fenceLife = 5 * time.Minute

	stampBytes  = 24
	simpleBit   = 1 << 63 // in the time of the stored value
	extendedBit = 1 << 62 // likewise; the bits of the term above termBits then store the extra days
	termBits    = 48
	table       = shardstate.TableKafkaOffsets
)

var machine = shardstate.Register(shardstate.MachineKafkaOffsets, apply).WithGrowth(growth)

// stored is the value of a group's entry.
type stored struct {
	fence wire.KafkaFence
	// used is the time of the last commit or touch in Unix microseconds. It is 0 after a restore.
	used      int64
	simple    bool // whether no member has committed this offset or an earlier one
	metadata  []byte
	extraDays uint16 // added to Retention
}

func decodeStored(value []byte) stored {
	if len(value) < stampBytes {
		return stored{}
	}
	u := binary.BigEndian.Uint64
	term, used := u(value), u(value[16:])
	s := stored{used: int64(used &^ (simpleBit | extendedBit)), simple: used&simpleBit != 0, metadata: value[stampBytes:]}
	if used&extendedBit != 0 {
		s.extraDays, term = uint16(term>>termBits), term%(1<<termBits)
	}
	s.fence = wire.KafkaFence{Term: term, Epoch: u(value[8:])}
	return s
}

// expired reports whether s expires with the entries of default retention that were last used before cutoff.
func (s stored) expired(cutoff int64) bool {
	return s.used+int64(s.extraDays)*day.Microseconds() < cutoff
}

func (s stored) encode() []byte {
	term, used := s.fence.Term, uint64(s.used)
	if s.extraDays > 0 {
		term, used = uint64(s.extraDays)<<termBits|term%(1<<termBits), used|extendedBit
	}
	if s.simple {
		used |= simpleBit
	}
	return append(appendWords(make([]byte, 0, stampBytes+len(s.metadata)), term, s.fence.Epoch, used), s.metadata...)
}

func appendWords(b []byte, words ...uint64) []byte {
	for _, w := range words {
		b = binary.BigEndian.AppendUint64(b, w)
	}
	return b
}

// fences reports whether s rejects a commit with the given fence.
func (s stored) fences(f wire.KafkaFence, now int64) bool {
	older := f.Term < s.fence.Term || f.Term == s.fence.Term && f.Epoch < s.fence.Epoch
	return older && max(now-s.used, s.used-now) < fenceLife.Microseconds()
}

// command is an operation on the offsets of one or more groups.
type command struct {
	op        byte
	operand   int64 // the offset of a commit, or the cutoff of an expiry
	fence     wire.KafkaFence
	metadata  []byte
	groups    []string
	extraDays uint16
}

func (c *command) commits() bool { return c.op == opCommit || c.op == opSimple }

func (c *command) encode() shardstate.Command {
	b := appendWords([]byte{c.op}, uint64(c.operand), c.fence.Term, c.fence.Epoch)
	b = binary.BigEndian.AppendUint16(b, uint16(len(c.metadata)))
	if c.extraDays > 0 {
		b[0] |= opExtended
		b = binary.BigEndian.AppendUint16(b, c.extraDays)
	}
	b = append(b, c.metadata...)
	for _, name := range c.groups {
		b = append(append(b, byte(len(name))), name...)
	}
	return shardstate.Command{Machine: machine, Data: b}
}

var errMalformed = fmt.Errorf("%w: malformed command for Kafka offsets", shardstate.ErrCorrupt)

func parseCommand(b []byte) (c command, err error) {
	const headerBytes = 27
	if len(b) < headerBytes {
		return c, errMalformed
	}
	u, n := binary.BigEndian.Uint64, int(binary.BigEndian.Uint16(b[headerBytes-2:]))
	c = command{op: b[0], operand: int64(u(b[1:])), fence: wire.KafkaFence{Term: u(b[9:]), Epoch: u(b[17:])}}
	if b = b[headerBytes:]; c.op&opExtended != 0 && len(b) >= 2 && binary.BigEndian.Uint16(b) > 0 {
		c.op, c.extraDays, b = c.op&^opExtended, binary.BigEndian.Uint16(b), b[2:]
	}
	if n > len(b) || c.op < opCommit || c.op > opSimple {
		return c, errMalformed
	}
	for c.metadata, b = b[:n], b[n:]; len(b) > 0; b = b[n:] {
		if n = 1 + int(b[0]); n == 1 || n > len(b) {
			return c, errMalformed
		}
		c.groups = append(c.groups, string(b[1:n]))
	}
	return c, nil
}

func apply(tx *shardstate.Tx, data []byte) (any, error) {
	c, err := parseCommand(data)
	if err != nil {
		return nil, err
	}
	now := tx.TimeMicros()
	for _, name := range c.groups {
		entry, exists := tx.Get(table, name)
		switch old := decodeStored(entry.Value); {
		case c.commits() && old.fences(c.fence, now):
			return nil, &stream.Error{
				Code: wire.CodeInvalidRequest, Retry: wire.RetryFatal, Reason: wire.ReasonKafkaFenced,
				Message: "a later generation of the Kafka group has committed an offset",
			}
		case c.commits() && !exists && tx.Len(table) >= MaxGroupsPerShard:
			return nil, &stream.Error{
				Code: wire.CodeLimitExceeded, Retry: wire.RetryFatal, Reason: wire.ReasonTooManyKafkaGroups,
				Message: fmt.Sprintf("a shard stores the offsets of at most %d Kafka groups; delete unused groups", MaxGroupsPerShard),
			}
		case c.commits():
			tx.Put(table, name, stored{c.fence, now, c.op == opSimple && (!exists || old.simple), c.metadata, c.extraDays}.encode(), uint64(c.operand))
		case c.op == opTouch && exists: // keeping the fence would revive it
			tx.Put(table, name, stored{used: now, simple: old.simple, metadata: old.metadata, extraDays: old.extraDays}.encode(), entry.Version)
		case c.op == opDelete, c.op == opExpire && old.expired(c.operand):
			tx.Delete(table, name)
		}
	}
	return nil, nil //nolint:nilnil // the commands have no result
}

func growth(s *shardstate.State, data []byte) (n int64) {
	if c, err := parseCommand(data); err == nil && c.commits() {
		for _, name := range c.groups {
			n += shardstate.EntryMemory(len(name), stampBytes+len(c.metadata)) - s.KeyMemory(table, name)
		}
	}
	return n
}
