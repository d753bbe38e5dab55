package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"strconv"
)

// tableServer stores the latest value of each key.
type tableServer interface {
	start(context.Context, options) error
	// put sends an update without waiting for its acknowledgement. flush waits for all acknowledgements.
	put(ctx context.Context, key string, value []byte) error
	flush(context.Context) error
	// awaitCompaction waits until the server has removed most superseded values, unless it is configured to retain them.
	awaitCompaction(ctx context.Context, liveBytes int) error
	// restart replaces the server's process with a new one that has the same data.
	restart(context.Context) error
	// connectReader opens a connection for a reader of that name, which has not subscribed yet.
	connectReader(ctx context.Context, name string) (_ tableReader, disconnect func(), _ error)
	// addResults adds the metrics that only this kind of server has.
	addResults(context.Context, metrics) error
	usage() (usage, error)
	pid() int
	// stop must be called even if start failed.
	stop()
}

// tableReader subscribes to all keys, starting with their current values, and passes each record to apply. With
// untilSynced, it returns nil when the server has marked the end of the current values, and leaves the subscription
// open. Otherwise it returns only an error, at the latest when ctx ends.
type tableReader func(ctx context.Context, untilSynced bool, apply func(key string, value []byte) error) error

// The names of the readers.
const (
	quicReader      = "felix-quic"
	tcpReader       = "felix-tcp"
	webSocketReader = "felix-websocket"
	plainReader     = "felix-plain" // receives every record, over QUIC
	natsReader      = "nats"
)

const (
	// numberDigits is the length of the update's number, with which each value starts.
	numberDigits  = 8
	maxTableValue = 64 << 10
	// fillerVariants is the number of different texts that follow the number.
	fillerVariants = 1 << 20
)

// updates defines a sequence of updates, numbered from 0, that writes the keys in rotation.
type updates struct {
	keys, size int
	filler     []byte // random text, which an event stream carries without further encoding
}

func newUpdates(keys, size int) (*updates, error) {
	if keys < 1 || size < numberDigits || size > maxTableValue {
		return nil, fmt.Errorf("--keys must be positive, and --size from %d to %d", numberDigits, maxTableValue)
	}
	random := make([]byte, fillerVariants+size)
	_, _ = rand.Read(random) // never fails
	return &updates{keys: keys, size: size, filler: base64.RawURLEncoding.AppendEncode(nil, random)}, nil
}

func (u *updates) key(n int) string { return keyName(n % u.keys) }

func (u *updates) fillerOf(n int) []byte {
	return u.filler[n*u.size%fillerVariants:][:u.size-numberDigits]
}

func (u *updates) value(n int) []byte {
	return append(hex.AppendEncode(make([]byte, 0, u.size), binary.BigEndian.AppendUint32(nil, uint32(n))), u.fillerOf(n)...)
}

// last returns the number of a key's last update among the first total updates, which must include every key.
func (u *updates) last(key, total int) int { return total - 1 - (total-1-key)%u.keys }

// identify returns the number of the update that has exactly this key and value.
func (u *updates) identify(key string, value []byte) (int, error) {
	if len(value) == u.size {
		number, err := strconv.ParseUint(string(value[:numberDigits]), 16, 31)
		if n := int(number); err == nil && key == u.key(n) && bytes.Equal(value[numberDigits:], u.fillerOf(n)) {
			return n, nil
		}
	}
	return 0, fmt.Errorf("key %q has the value %q, which was not published", key, value)
}

// publish sends the updates [from, to), and waits for their acknowledgements.
func (u *updates) publish(ctx context.Context, s tableServer, from, to int) error {
	for n := from; n < to; n++ {
		if err := s.put(ctx, u.key(n), u.value(n)); err != nil {
			return fmt.Errorf("publish update %d: %w", n, err)
		}
	}
	return s.flush(ctx)
}
