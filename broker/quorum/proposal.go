package quorum

import (
	"context"
	"sync"
	"time"
)

// Proposal is a submitted entry. It completes within NodeConfig.ProposeTimeout plus the grace period, with
// one of three outcomes:
//
//   - No error: the entry was applied.
//   - ErrNotLeader, ErrStuck, ErrBusy, ErrTooLarge or ErrClosed: nothing was appended.
//   - ErrOutcomeUnknown: the entry may still be committed.
type Proposal struct {
	done        chan struct{}
	submittedAt time.Time
	once        sync.Once

	result any
	err    error
}

func failedProposal(err error) *Proposal {
	p := &Proposal{done: make(chan struct{})}
	p.finish(nil, err)
	return p
}

// finish sets the outcome and returns true. Later calls have no effect and return false.
func (p *Proposal) finish(result any, err error) (first bool) {
	p.once.Do(func() {
		p.result, p.err = result, err
		close(p.done)
		first = true
	})
	return first
}

// Done returns a channel that is closed when the proposal completes.
func (p *Proposal) Done() <-chan struct{} { return p.done }

// Result returns the result of the local Machine.Apply, or the proposal's error. Call it only after Done is
// closed.
func (p *Proposal) Result() (any, error) { return p.result, p.err }

// Wait waits for the outcome. Ending ctx stops the wait but does not cancel the proposal.
func (p *Proposal) Wait(ctx context.Context) (any, error) {
	select {
	case <-p.done:
		return p.result, p.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
