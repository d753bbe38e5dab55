package catalog

import (
	"slices"
	"time"
)

// CancelPause is how long automatic rebalancing pauses after CancelRebalance. Without a pause, the cancelled moves
// would start again at once. The value is part of the command's meaning and must not change.
const CancelPause = time.Hour

// Rebalancing is the cluster-wide state of rebalancing. The zero value allows automatic rebalancing.
type Rebalancing struct {
	// Disabled is set while automatic rebalancing is turned off. Drains and requested rebalances still run.
	Disabled bool `json:"disabled,omitempty"`
	// PausedUntil is the end of the pause that follows a cancellation.
	PausedUntil time.Time `json:"paused_until,omitzero"`
	// Request is the latest requested rebalance. It is zero if there was none.
	Request RebalanceRequest `json:"request,omitzero"`
}

// RebalanceRequest is a rebalance that an administrator started.
type RebalanceRequest struct {
	ID        uint64    `json:"id"` // requests are numbered from 1
	Started   time.Time `json:"started"`
	Ended     time.Time `json:"ended,omitzero"`
	Active    bool      `json:"active,omitempty"`
	Cancelled bool      `json:"cancelled,omitempty"`
}

// Automatic reports whether automatic rebalancing is neither turned off nor paused.
func (r Rebalancing) Automatic(now time.Time) bool { return !r.Disabled && !now.Before(r.PausedUntil) }

// Allows reports whether a move with CauseRebalance may begin.
func (r Rebalancing) Allows(now time.Time) bool { return r.Request.Active || r.Automatic(now) }

// Rebalancing returns the state of rebalancing.
func (s *State) Rebalancing() Rebalancing { return s.rebalancing }

// SetAutoRebalance turns automatic rebalancing on or off, and ends a pause. Moves in progress continue.
type SetAutoRebalance struct {
	Enabled bool `json:"enabled"`
}

// StartRebalance requests a rebalance, unless a request is already active.
type StartRebalance struct{}

// FinishRebalance ends a request once no move is left. It has no effect unless that request is active.
type FinishRebalance struct {
	ID uint64 `json:"id"`
}

// CancelRebalance ends the active request, cancels every shard move with CauseRebalance, and pauses automatic
// rebalancing for CancelPause. Changes of group targets are not reverted.
type CancelRebalance struct{}

func (SetAutoRebalance) kind() Kind { return "set_auto_rebalance" }

func (c SetAutoRebalance) apply(t *transition) error {
	t.setRebalancing(Rebalancing{Disabled: !c.Enabled, Request: t.old.rebalancing.Request})
	return nil
}

func (StartRebalance) kind() Kind { return "start_rebalance" }

func (StartRebalance) apply(t *transition) error {
	if r := t.old.rebalancing; !r.Request.Active {
		r.PausedUntil, r.Request = time.Time{}, RebalanceRequest{ID: r.Request.ID + 1, Started: t.at, Active: true}
		t.setRebalancing(r)
	}
	return nil
}

func (FinishRebalance) kind() Kind { return "finish_rebalance" }

func (c FinishRebalance) apply(t *transition) error {
	if c.ID == t.old.rebalancing.Request.ID {
		t.setRebalancing(t.old.rebalancing.ended(t.at, false))
	}
	return nil
}

func (CancelRebalance) kind() Kind { return "cancel_rebalance" }

func (CancelRebalance) apply(t *transition) error {
	r := t.old.rebalancing.ended(t.at, true)
	if !r.Disabled {
		r.PausedUntil = t.at.Add(CancelPause)
	}
	t.setRebalancing(r)
	for e := range t.old.Unsettled() {
		changed := *e
		changed.Places = slices.Clone(e.Places)
		for i, p := range e.Places {
			if p.Cause == CauseRebalance {
				changed.Places[i] = p.cancelled()
			}
		}
		if !slices.Equal(changed.Places, e.Places) {
			t.setEntry(&changed)
		}
	}
	return nil
}

// ended returns r with its active request, if any, ended.
func (r Rebalancing) ended(at time.Time, cancelled bool) Rebalancing {
	if r.Request.Active {
		r.Request.Active, r.Request.Cancelled, r.Request.Ended = false, cancelled, at
	}
	return r
}

func (t *transition) setRebalancing(r Rebalancing) {
	if r != t.next.rebalancing {
		t.next.rebalancing, t.result.Changed = r, true
	}
}
