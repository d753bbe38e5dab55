package catalog

import (
	"encoding/hex"
	"fmt"
	"io"
	"regexp"
)

var incarnationPattern = regexp.MustCompile(`^[0-9a-f]{32}$`)

// NewIncarnation makes an incarnation from a source of random bytes.
func NewIncarnation(random io.Reader) (string, error) {
	var b [16]byte
	if _, err := io.ReadFull(random, b[:]); err != nil {
		return "", fmt.Errorf("catalog: generate incarnation: %w", err)
	}
	return hex.EncodeToString(b[:]), nil
}

// Create adds a stream. It can be retried: when the stream is there because of
// the same request id, or with the same settings and the same owner, that is success,
// with created false. A stream with others is ErrExists, a full catalog ErrLimit.
//
// A memory stream comes with a first block of offsets reserved.
func (c *Catalog) Create(spec StreamSpec, requestID string) (e Entry, created bool, err error) {
	return c.CreateFor(Owner{}, spec, requestID)
}

// CreateFor is Create of a stream that belongs to somebody.
func (c *Catalog) CreateFor(owner Owner, spec StreamSpec, requestID string) (e Entry, created bool, err error) {
	return c.CreateFrom(CreateStream{Spec: spec, RequestID: requestID, Owner: owner})
}

// CreateFrom is Create with all the options of the command. It generates the incarnation.
func (c *Catalog) CreateFrom(cmd CreateStream) (e Entry, created bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	incarnation, err := NewIncarnation(c.cfg.Random)
	if err != nil {
		return Entry{}, false, err
	}
	cmd.Incarnation = incarnation
	r, err := c.change(cmd)
	if err != nil {
		return Entry{}, false, err
	}
	if r.Created && r.Entry.Spec.Durability == Memory {
		c.asked[incarnation] = &reservations{byShard: append([]uint64(nil), r.Entry.FirstOffsets...)}
	}
	return *r.Entry, r.Created, nil
}

// saturated adds without running over.
func saturated(a, b uint64) uint64 {
	if sum := a + b; sum >= a {
		return sum
	}
	return ^uint64(0)
}
