package catalog

import (
	"errors"
	"fmt"
	"slices"
)

func (BeginMove) kind() Kind { return "begin_move" }

func (c BeginMove) apply(t *transition) error {
	e, p, err := c.findShard(t)
	if err != nil {
		return err
	}
	b, err := t.knownBroker(c.To)
	switch {
	case err != nil:
		return err
	case e.Spec.Durability == Postgres:
		return &InvalidError{Name: c.Name, Err: errors.New("a shard stored in PostgreSQL has no owner and cannot be moved")}
	case b.Draining:
		return &BrokerError{Node: c.To, Err: fmt.Errorf("%w: the broker is being drained", ErrPlacement)}
	case b.Cordoned:
		return &BrokerError{Node: c.To, Err: fmt.Errorf("%w: the broker is cordoned", ErrPlacement)}
	case p.Epoch != c.Epoch:
		return c.staleError(p)
	case !slices.Contains([]MoveCause{CauseDrain, CauseRebalance, CauseManual}, c.Cause):
		return &InvalidError{Name: c.Name, Err: fmt.Errorf("unknown cause of a move: %.40q", c.Cause)}
	case p.Moving == c.To && c.Cause == CauseManual && (p.Cause != CauseManual || !p.Pinned):
	case p.Moving == c.To || p.Owner == c.To && p.Instance == b.Instance:
		t.setResultEntry(e)
		return nil
	case p.Moving != "":
		return c.staleError(p)
	case c.Cause == CauseRebalance && (p.Pinned || !t.old.rebalancing.Allows(t.at)):
		return fmt.Errorf("catalog: move shard %d of %s: %w: the shard is pinned or rebalancing has stopped", c.Shard, c.Name.Describe(), ErrStale)
	}
	p.Moving, p.Cause, p.Pinned = c.To, c.Cause, p.Pinned || c.Cause == CauseManual
	t.setAssignment(e, c.Shard, p)
	return nil
}

func (FinishMove) kind() Kind { return "finish_move" }

func (c FinishMove) apply(t *transition) error {
	e, p, err := c.findShard(t)
	if err != nil {
		return err
	}
	b, err := t.knownBroker(c.To)
	switch {
	case err != nil:
		return err
	case p.Owner == c.To && p.Epoch == c.Epoch+1: // this command is a retry and was already applied
		t.setResultEntry(e)
		return nil
	case p.Epoch != c.Epoch || p.Moving != c.To:
		return c.staleError(p)
	}
	t.setAssignment(e, c.Shard, ShardPlace{Owner: c.To, Instance: b.Instance, Epoch: p.Epoch + 1, Pinned: p.Pinned && p.Cause == CauseManual})
	return nil
}

func (CancelMove) kind() Kind { return "cancel_move" }

func (c CancelMove) apply(t *transition) error {
	e, p, err := c.findShard(t)
	switch {
	case err != nil:
		return err
	case p.Moving == "" && p.Epoch == c.Epoch+1 && p.Owner != c.To: // this command is a retry and was already applied
		t.setResultEntry(e)
		return nil
	case p.Epoch != c.Epoch || p.Moving != c.To && p.Moving != "":
		return c.staleError(p)
	case p.Moving == "":
		t.setResultEntry(e)
		return nil
	}
	t.setAssignment(e, c.Shard, p.cancelled())
	return nil
}

// findShard returns the entry and assignment of the shard that m names. It rejects Quorum shards and sealed streams.
func (m MoveShard) findShard(t *transition) (*Entry, ShardPlace, error) {
	e := t.old.Lookup(m.Name)
	switch {
	case e == nil || e.Incarnation != m.Incarnation:
		return nil, ShardPlace{}, fmt.Errorf("catalog: move shard %d of %s: %w", m.Shard, m.Name.Describe(), ErrNotFound)
	case e.Deleting:
		return nil, ShardPlace{}, fmt.Errorf("catalog: move shard %d of %s: %w", m.Shard, m.Name.Describe(), ErrDeleting)
	case int(m.Shard) >= len(e.Places):
		return nil, ShardPlace{}, &InvalidError{Name: m.Name, Err: fmt.Errorf("no shard %d: the stream has %d shards", m.Shard, len(e.Places))}
	case e.Places[m.Shard].Group != 0:
		return nil, ShardPlace{}, &InvalidError{Name: m.Name, Err: errors.New("a Quorum shard can only be moved with its whole group")}
	}
	return e, e.Places[m.Shard], nil
}

func (m MoveShard) staleError(p ShardPlace) error {
	return fmt.Errorf("catalog: move shard %d of %s to %q: %w: the catalog has owner %q, epoch %d (expected %d) and destination %q",
		m.Shard, m.Name.Describe(), m.To, ErrStale, p.Owner, p.Epoch, m.Epoch, p.Moving)
}

func (t *transition) setAssignment(e *Entry, shard uint32, p ShardPlace) {
	changed := *e
	changed.Places = slices.Clone(e.Places)
	changed.Places[shard] = p
	t.setEntry(&changed)
	t.setResultEntry(&changed)
}
