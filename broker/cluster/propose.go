package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/peer"
	"felix.dev/felix/broker/quorum"
)

// proposeRetryDelay is the delay before Propose retries a failed append. A leader change ends the delay early.
const proposeRetryDelay = 150 * time.Millisecond

// Propose changes the catalog from any broker, and returns once the local catalog includes the change. If the catalog
// rejects the command, the error is in the result. Propose itself returns ErrNoLeader if nothing was changed, and
// ErrOutcomeUnknown if the change may have been applied. It also fails if the command's format version is not
// finalized, or if this broker stops.
//
// Propose retries until ctx ends, or for Timings.Propose if ctx has no deadline. A command that reaches the
// log more than once is applied once.
func (c *Cluster) Propose(ctx context.Context, cmd catalog.Command) (catalog.Result, error) {
	return c.ProposeInTerm(ctx, 0, cmd)
}

// ProposeInTerm is like Propose, but the result has catalog.ErrStale unless the metadata leader of the given term appends
// the command. Term 0 matches any leader. Other terms are only for commands that require format version 7, because
// earlier releases ignore the condition.
func (c *Cluster) ProposeInTerm(ctx context.Context, term uint64, cmd catalog.Command) (catalog.Result, error) {
	if err := c.cfg.Capabilities.Require(catalog.Requires(cmd)); err != nil {
		return catalog.Result{}, err
	}
	id, data, err := newEntry(cmd, term, c.cfg.Now())
	if err != nil {
		return catalog.Result{}, err
	}
	if _, bounded := ctx.Deadline(); !bounded {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.cfg.Timings.Propose)
		defer cancel()
	}
	outcome, unregister := c.machine.addWaiter(id)
	defer unregister()
	var lastErr error
	maybeAppended := false // whether an earlier attempt may have reached the log
	for {
		changed := c.leaderNotifier.Next()
		index, err := c.appendEntry(ctx, data)
		if err == nil {
			return c.awaitApplied(ctx, index, outcome)
		}
		lastErr = err
		maybeAppended = maybeAppended || outcomeUnknown(err)
		pause := time.NewTimer(jittered(proposeRetryDelay))
		select {
		case done := <-outcome:
			pause.Stop()
			return done.result, nil
		case <-pause.C:
		case <-changed:
			pause.Stop()
		case <-ctx.Done():
			pause.Stop()
			return catalog.Result{}, c.proposalError(maybeAppended, lastErr)
		case <-c.done:
			pause.Stop()
			return catalog.Result{}, c.Err()
		}
	}
}

// Barrier waits until this broker, as the metadata leader, has applied the entries of earlier terms and every entry that
// it has submitted. Unlike Sync, it also waits for proposals that timed out.
func (c *Cluster) Barrier(ctx context.Context) error {
	meta := c.meta.Load()
	if meta == nil {
		return retryableError(CodeNoLeader, "this broker has not joined yet")
	}
	if err := meta.Ready(ctx); err != nil {
		return retryableError(CodeNoLeader, "broker %s cannot commit a barrier in the metadata group: %v", c.cfg.Self.Node, err)
	}
	return nil
}

// awaitApplied waits until a committed entry is applied locally, and returns its result.
func (c *Cluster) awaitApplied(ctx context.Context, index uint64, outcome <-chan applyResult) (catalog.Result, error) {
	for {
		at, more := c.machine.appliedIndex()
		select {
		case done := <-outcome:
			return done.result, nil
		default:
		}
		if at >= index {
			// The entry arrived in a snapshot, which does not contain results.
			return catalog.Result{}, retryableError(CodeOutcomeUnknown, "the result of the change is unknown: this broker caught up from a snapshot, which does not record it")
		}
		select {
		case done := <-outcome:
			return done.result, nil
		case <-more:
		case <-ctx.Done():
			return catalog.Result{}, retryableError(CodeOutcomeUnknown, "the change was committed, but this broker timed out waiting for its result")
		case <-c.done:
			return catalog.Result{}, c.Err()
		}
	}
}

// appendEntry appends an entry through the metadata leader and returns its index.
func (c *Cluster) appendEntry(ctx context.Context, data []byte) (uint64, error) {
	meta := c.meta.Load()
	if meta == nil {
		return 0, retryableError(CodeNoLeader, "this broker has not joined yet")
	}
	switch st := meta.State(); {
	case st.Leading:
		return c.appendLocal(ctx, meta, data)
	case st.LeaderKnown:
		return c.appendRemote(ctx, st.Leader.Node, data)
	}
	return 0, retryableError(CodeNoLeader, "the metadata group has no leader")
}

// appendRemote sends an entry to another broker to append. It cancels the RPC as soon as the leader changes,
// so that the caller can retry with the new leader.
func (c *Cluster) appendRemote(ctx context.Context, leader string, data []byte) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timings.Change)
	defer cancel()
	var resp proposeResponse
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		err = c.cfg.Peer.Call(ctx, leader, methodPropose, proposeRequest{Entry: data}, &resp)
	}()
	for {
		changed := c.leaderNotifier.Next()
		if current, ok := c.metadataLeader(); ok && current != leader {
			cancel()
		}
		select {
		case <-done:
			return resp.Index, fromPeerError(err)
		case <-changed:
		}
	}
}

func (c *Cluster) appendLocal(ctx context.Context, meta *quorum.Group, data []byte) (uint64, error) {
	v, err := meta.Propose(data).Wait(ctx)
	switch {
	case errors.Is(err, quorum.ErrNotLeader):
		return 0, retryableError(CodeNoLeader, "this broker no longer leads the metadata group")
	case err != nil && isCanceled(ctx, err), errors.Is(err, quorum.ErrOutcomeUnknown):
		return 0, retryableError(CodeOutcomeUnknown, "timed out waiting for a majority to commit the change: %v", err)
	case err != nil:
		return 0, retryableError(CodeNoLeader, "the metadata leader %s is not accepting changes: %v", c.cfg.Self.Node, err)
	}
	done, ok := v.(applyResult)
	if !ok {
		return 0, retryableError(CodeOutcomeUnknown, "the state machine returned no result for the change")
	}
	c.commitSignal.signal()
	return done.index, nil
}

// onPropose appends an entry forwarded by another broker.
func (c *Cluster) onPropose(ctx context.Context, _ string, body json.RawMessage) (any, error) {
	var req proposeRequest
	if err := json.Unmarshal(body, &req); err != nil {
		return nil, permanentError(CodeInvalid, "propose: %v", err)
	}
	e, err := readEntry(req.Entry)
	if err == nil {
		_, _, err = catalog.DecodeCommand(e.Command)
	}
	if err != nil {
		return nil, permanentError(CodeVersion, "%s cannot decode the change (%v): it runs a different release", c.cfg.Self.Node, err)
	}
	meta := c.meta.Load()
	if meta == nil {
		return nil, retryableError(CodeNoLeader, "%s has not joined yet", c.cfg.Self.Node)
	}
	index, err := c.appendLocal(ctx, meta, req.Entry)
	return proposeResponse{Index: index}, err
}

// outcomeUnknown reports whether a failed request may have taken effect, or may still do so.
func outcomeUnknown(err error) bool {
	if e, ok := errors.AsType[*peer.Error](err); ok {
		return !e.Retry && e.Code != peer.CodeUnknownMethod && e.Code != peer.CodeBadRequest
	}
	return errors.Is(err, ErrOutcomeUnknown) || errors.Is(err, peer.ErrUnanswered)
}

// proposalError returns the error for a proposal that was not confirmed before its context ended.
func (c *Cluster) proposalError(maybeAppended bool, lastErr error) error {
	reason := c.noLeaderReason()
	if reason == "" {
		reason = lastErr.Error()
	}
	if maybeAppended {
		return retryableError(CodeOutcomeUnknown, "the change may have been applied: %s", reason)
	}
	return retryableError(CodeNoLeader, "the catalog cannot be changed now: %s", reason)
}
