package client

import (
	"context"
)

// Pending is the future result of an asynchronous publish.
type Pending struct {
	batch *batch
	index uint32
}

// Done returns a channel that is closed when the publish succeeds or fails.
func (p *Pending) Done() <-chan struct{} { return p.batch.done }

// Wait blocks until the publish succeeds or fails. If ctx ends first, Wait returns ctx.Err() and the record remains
// in flight.
//
// After an error that matches ErrOutcomeUnknown, the record may have been stored. After any other publish error it
// was not stored.
func (p *Pending) Wait(ctx context.Context) (Receipt, error) {
	select {
	case <-p.batch.done:
	default:
		select {
		case <-p.batch.done:
		case <-ctx.Done():
			return Receipt{}, ctx.Err()
		}
	}
	b := p.batch
	if b.err != nil {
		return Receipt{}, b.err
	}
	if !b.hasOffset {
		return Receipt{}, nil
	}
	return Receipt{Offset: b.offset + uint64(p.index), HasOffset: true}, nil
}
