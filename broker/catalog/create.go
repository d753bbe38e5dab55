package catalog

import (
	"encoding/hex"
	"fmt"
	"io"
	"regexp"
)

var incarnationPattern = regexp.MustCompile(`^[0-9a-f]{32}$`)

// NewIncarnation generates an incarnation id from a source of random bytes.
func NewIncarnation(random io.Reader) (string, error) {
	var b [16]byte
	if _, err := io.ReadFull(random, b[:]); err != nil {
		return "", fmt.Errorf("catalog: generate incarnation: %w", err)
	}
	return hex.EncodeToString(b[:]), nil
}

// Create creates a stream. It is idempotent: if the stream exists with the same request id, or with the same
// settings and owner, it succeeds with created set to false. Any other existing stream causes ErrExists, and a
// full catalog causes ErrLimit.
//
// A Memory stream is created with its first block of offsets reserved.
func (c *Catalog) Create(spec StreamSpec, requestID string) (e Entry, created bool, err error) {
	return c.CreateFor(Owner{}, spec, requestID)
}

// CreateFor is like Create, but also records the Kubernetes object that manages the stream.
func (c *Catalog) CreateFor(owner Owner, spec StreamSpec, requestID string) (e Entry, created bool, err error) {
	return c.CreateFrom(CreateStream{Spec: spec, RequestID: requestID, Owner: owner})
}

// CreateFrom is like Create, but takes a whole command. It replaces cmd.Incarnation with a newly generated id.
func (c *Catalog) CreateFrom(cmd CreateStream) (e Entry, created bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	incarnation, err := NewIncarnation(c.cfg.Random)
	if err != nil {
		return Entry{}, false, err
	}
	cmd.Incarnation = incarnation
	r, err := c.applyAndCommit(cmd)
	if err != nil {
		return Entry{}, false, err
	}
	if r.Created && r.Entry.Spec.Durability == Memory {
		c.requestedOffsets[incarnation] = &reservations{byShard: append([]uint64(nil), r.Entry.FirstOffsets...)}
	}
	return *r.Entry, r.Created, nil
}

// saturatingAdd returns a+b, or the maximum uint64 on overflow.
func saturatingAdd(a, b uint64) uint64 {
	if sum := a + b; sum >= a {
		return sum
	}
	return ^uint64(0)
}
