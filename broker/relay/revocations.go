package relay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/internal/access/downstream"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/base/sleep"
	"felix.dev/felix/internal/rules/revocation"
)

const (
	// pollRetry is the delay after a failed poll. declinedRetry replaces it if upstream refuses the relay and has never
	// given it a list.
	pollRetry, declinedRetry = 500 * time.Millisecond, 30 * time.Second
	// reportDelay is how long a relay waits before it reports upstream that the relays below it are behind.
	reportDelay = 200 * time.Millisecond
	// isolationTime is the time without a list from upstream after which a relay sends its pollers to another relay.
	isolationTime = downstream.MaxWait + time.Second
	// maxRevocations limits a tenant's revocations. It exceeds a broker's limit, because a lift can arrive late.
	maxRevocations = 4 * revocation.MaxEntries
	// maxSignOutBytes exceeds a broker's limit, because an expiry can arrive late.
	maxSignOutBytes = 2 * revocation.MaxSignOutBytes
)

// poller follows a tenant's revocation list for as long as the tenant has an upstream client.
type poller struct {
	state    atomic.Pointer[listState] // only the poller's goroutine stores it
	answered chan struct{}             // closed once the state is not Pending, or upstream has rejected the relay's token
	retry    chan struct{}             // ends the delay after an error
	// pinned is set once a revocable token of the tenant was verified. Its sessions can be idle for any time, so the
	// client then stays open. The configuration limits the tenants of such tokens.
	pinned atomic.Bool
	stop   context.CancelFunc
}

// listState is the immutable result of the polls so far.
type listState struct {
	downstream.Snapshot // without Age and Isolated

	revision  uint64        // of the last upstream list that was merged completely
	currentAt time.Time     // when the list was known to be current; zero if upstream has never sent one
	fetchedAt time.Time     // when upstream last sent a list, or else when the poller started
	err       error         // the error of the last poll
	rejection *stream.Error // set if err means that upstream does not accept the relay's token

	signOuts revocation.SignOutPosition // in upstream's list
}

// startPoller starts the poller of a new upstream entry. The caller holds mu.
func (r *Relay) startPoller(u *upstream) {
	ctx, stop := context.WithCancel(r.ctx)
	p := &poller{answered: make(chan struct{}), retry: make(chan struct{}, 1), stop: stop}
	instance := rand.Uint64() //nolint:gosec // not a secret
	p.state.Store(&listState{Snapshot: downstream.Snapshot{Pending: true, Instance: instance}, fetchedAt: time.Now()})
	u.poller = p
	r.pollers.Store(u.tenant, p)
	r.tasks.Go(func() {
		defer r.pollers.CompareAndDelete(u.tenant, p)
		r.poll(ctx, u)
	})
}

func (r *Relay) poll(ctx context.Context, u *upstream) {
	p := u.poller
	for wait := reportDelay; ctx.Err() == nil; {
		before := p.state.Load()
		err := r.fetchList(ctx, u, wait)
		if err != nil && ctx.Err() == nil {
			r.notePollError(u, err)
		}
		now := p.state.Load()
		if (!now.Pending || now.rejection != nil) && !isClosed(p.answered) {
			close(p.answered)
		}
		r.cfg.Downstream.Wake(u.tenant)
		switch {
		case err != nil:
			_ = sleep.UntilWoken(ctx, now.retryDelay(), p.retry) // the loop checks ctx
		case now.Pending: // short polls carry the reports that reveal a loop
			wait = min(2*wait, downstream.MaxWait)
		default:
			wait = r.nextWait(ctx, u.tenant, now.Source != before.Source)
		}
	}
}

// retryDelay returns the delay after a failed poll. A relay that has a list to keep current never waits long.
func (s *listState) retryDelay() time.Duration {
	switch {
	case !s.Declined && s.rejection == nil:
		return pollRetry
	case s.currentAt.IsZero():
		return declinedRetry
	}
	return downstream.MaxWait
}

// retryIfRejected makes the poller try again if a rejected token keeps it from fetching the first list.
func (p *poller) retryIfRejected() {
	if st := p.state.Load(); st.Pending && st.rejection != nil {
		sleep.Wake(p.retry)
	}
}

// nextWait returns the length of the next poll. It is short while a relay below is behind, because only a new request
// can report its confirmation. After a change, nextWait first gives those relays time to confirm.
func (r *Relay) nextWait(ctx context.Context, tenant string, changed bool) time.Duration {
	if changed {
		ctx, cancel := context.WithTimeout(ctx, reportDelay)
		defer cancel()
		r.cfg.Downstream.Confirm(ctx, tenant)
	}
	source := r.Revocations(tenant).Source
	if slices.ContainsFunc(r.cfg.Downstream.Reports(tenant), func(b revocation.RelayReport) bool { return b.State == downstream.Polling && b.Source != source }) {
		return reportDelay
	}
	return downstream.MaxWait
}

// fetchList polls upstream once, and merges all pages of the response. A merge removes no revocation, so a lagging
// upstream broker cannot readmit a user.
func (r *Relay) fetchList(ctx context.Context, u *upstream, wait time.Duration) error {
	c, err := r.connect(ctx, u)
	if err != nil {
		return err
	}
	st := *u.poller.state.Load()
	m := wire.RevocationFetch{
		TenantID: u.tenant, Relay: r.cfg.Self, Revision: st.revision, Source: st.Source, WaitMS: uint32(wait.Milliseconds()), Initial: st.Pending || st.err != nil,
	}
	var first *wire.RevocationPage
	for {
		m.Downstream = r.cfg.Downstream.Reports(u.tenant)
		m.SignOuts = new(st.signOuts)
		response, err := c.Request(ctx, new(m), nil)
		if err != nil {
			return err
		}
		page, ok := response.(*wire.RevocationPage)
		if !ok {
			return fmt.Errorf("unexpected response %.40q", response.MessageType())
		}
		if page.Pending {
			return nil
		}
		if err := st.merge(page, u.tenant, m.After); err != nil {
			return err
		}
		switch first = cmp.Or(first, page); {
		case page.Instance != first.Instance: // the client has moved to a broker whose list may be older
			first, m.After = nil, ""
		case page.More:
			m.After = page.Entries[len(page.Entries)-1].Subject
		case page.SignOuts != nil && page.SignOuts.More: // the subjects are complete, but Source must wait for the sign-outs
			st.revision, m.Revision = first.Revision, first.Revision
			first, m.After = nil, ""
		default: // later pages come from later lists, so the relay now has at least the first page's list
			u.poller.state.Store(st.completed(first))
			return nil
		}
		u.poller.state.Store(new(st))
	}
}

// merge adds a page that follows the given subject.
func (s *listState) merge(page *wire.RevocationPage, tenant, after string) error {
	entries, err := downstream.Entries(page, tenant, after)
	if err != nil {
		return err
	}
	if len(entries) > 0 {
		s.List = s.List.Merge(entries...)
	}
	if page.SignOuts != nil {
		if s.List, err = downstream.MergeSignOuts(s.List, page.SignOuts); err != nil {
			return err
		}
		s.signOuts = revocation.SignOutPosition{Instance: page.Instance, After: page.SignOuts.Position}
	}
	if s.List.Active() > maxRevocations || s.List.SignOuts().Bytes() > maxSignOutBytes {
		return fmt.Errorf("the list exceeds %d revocations or %d MiB of sign-outs; restart the relay", maxRevocations, maxSignOutBytes>>20)
	}
	return nil
}

func (s *listState) completed(first *wire.RevocationPage) *listState {
	next := *s
	next.revision, next.Source, next.Pending, next.Declined, next.err = first.Revision, first.Source, false, first.Declined, nil
	next.fetchedAt, next.rejection = time.Now(), nil
	if !first.Declined || first.AgeMS > 0 {
		next.currentAt = time.Now().Add(-time.Duration(min(first.AgeMS, 1<<40)) * time.Millisecond)
	}
	return &next
}

// notePollError stores the error of a poll. If upstream will not send the list, that counts as its answer, because older
// upstreams and narrow tokens must keep working.
func (r *Relay) notePollError(u *upstream, err error) {
	st := *u.poller.state.Load()
	e := r.toStreamError(err)
	declined := isUnsupported(err) || e.IsUpstreamDenial() || e.Reason == "relay_loop"
	if st.rejection = nil; !declined && e.Reason == wire.ReasonUpstreamForbidden {
		st.rejection = e
	}
	if declined && !st.Declined && u.poller.pinned.Load() {
		r.cfg.Log.Warn("upstream does not send the revocation list, so new revocations do not apply on this relay",
			slog.String("tenant", u.tenant), slog.Any("error", err))
	}
	st.err, st.Declined, st.Pending = err, st.Declined || declined, st.Pending && !declined
	u.poller.state.Store(&st)
}

func (r *Relay) pollerOf(tenant string) *poller {
	v, _ := r.pollers.Load(tenant)
	p, _ := v.(*poller)
	return p
}

// RevocationList returns the relay's copy of a tenant's list. It does not block.
func (r *Relay) RevocationList(tenant string) *revocation.List {
	if p := r.pollerOf(tenant); p != nil {
		return p.state.Load().List
	}
	return nil
}

// Revocations implements downstream.Tracker.Current.
func (r *Relay) Revocations(tenant string) downstream.Snapshot {
	p := r.pollerOf(tenant)
	if p == nil {
		return downstream.Snapshot{Pending: true}
	}
	st := p.state.Load()
	s := st.Snapshot
	s.Age, s.Isolated = st.age(), !st.Declined && time.Since(st.fetchedAt) >= isolationTime
	return s
}

func (s *listState) age() time.Duration {
	if s.currentAt.IsZero() {
		return 0
	}
	return time.Since(s.currentAt)
}

// RetainRevocations implements downstream.Tracker.Retain.
func (r *Relay) RetainRevocations(tenant string) (release func()) {
	if u := r.upstream(tenant); u != nil {
		u.poller.retryIfRejected()
	}
	return r.retainClient(tenant)
}

// AwaitRevocations makes the relay follow a tenant's list from now on, and waits for upstream's first answer. Call it
// only for a verified token. An error is a *stream.Error.
func (r *Relay) AwaitRevocations(ctx context.Context, tenant string, limit time.Duration) error {
	p := r.pollerOf(tenant)
	if p == nil || !p.pinned.Load() {
		if p = r.pin(tenant); p == nil {
			return r.closingError()
		}
	}
	if !p.state.Load().Pending {
		return nil
	}
	p.retryIfRejected()
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	select {
	case <-p.answered:
	case <-ctx.Done():
	}
	switch st := p.state.Load(); {
	case !st.Pending:
		return nil
	case st.rejection != nil:
		return new(*st.rejection)
	default:
		return &stream.Error{
			Code: wire.CodeShardUnavailable, Retry: wire.RetryNow, Reason: ReasonUpstream, Err: st.err,
			Message: "upstream cannot be reached, and the relay does not have the tenant's revocation list yet",
		}
	}
}

func (r *Relay) pin(tenant string) *poller {
	r.mu.Lock()
	defer r.mu.Unlock()
	u := r.upstreamLocked(tenant)
	if u == nil {
		return nil
	}
	u.poller.pinned.Store(true)
	return u.poller
}

var errDeclinedAbove = errors.New("an upstream relay does not receive the list")

// RevocationStatus returns the age of the oldest list that tokens are checked against, and the problems with those lists.
func (r *Relay) RevocationStatus() (age time.Duration, problems []string) {
	for tenant := range r.pollers.Range {
		name, _ := tenant.(string)
		p := r.pollerOf(name)
		if p == nil || !p.pinned.Load() {
			continue
		}
		st := p.state.Load()
		switch age = max(age, st.age()); {
		case st.Pending && st.rejection != nil:
			problems = append(problems, fmt.Sprintf("tenant %s: tokens are not accepted: %s", name, st.rejection.Message))
		case st.Pending:
			problems = append(problems, fmt.Sprintf("tenant %s: tokens are not accepted until upstream sends the revocation list", name))
		case st.err != nil || st.Declined:
			problems = append(problems, fmt.Sprintf("tenant %s: new revocations do not apply: %v", name, cmp.Or(st.err, errDeclinedAbove)))
		}
	}
	slices.Sort(problems)
	return age, problems
}
