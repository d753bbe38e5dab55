package mirror

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/auth"
	"felix.dev/felix/internal/base/sleep"
	"felix.dev/felix/internal/copy/adminretry"
	"felix.dev/felix/internal/copy/revocations"
	"felix.dev/felix/internal/format/mirrorstatus"
	"felix.dev/felix/internal/text/term"
)

const (
	// revocationInterval is how often a running mirror asks whether the source's revocations have changed.
	revocationInterval = 2 * time.Second
	// revocationRecheck is how often it compares unchanged lists, because the target or a permission can change too.
	revocationRecheck = 30 * time.Second
)

// revocationCopy copies the revocation lists repeatedly. It is safe for concurrent use.
type revocationCopy struct {
	mirror *Mirror
	last   atomic.Pointer[revocationPass]
}

// revocationPass is the result of a comparison. Its error is not transient.
type revocationPass struct {
	at       time.Time // when it began
	tenants  []string
	revision string
	uncopied []mirrorstatus.Item
	err      error
	signOuts revocations.Positions // in the source's lists
}

func (m *Mirror) revocationScope(names []admin.Name) revocations.Scope {
	return revocations.ScopeOf(names, len(m.Streams) == 0)
}

// copy merges the source's lists into the target's. It reports the lists that it cannot read as notices.
func (c *revocationCopy) copy(ctx context.Context, scope revocations.Scope) error {
	if last := c.last.Load(); last != nil && time.Since(last.at) < revocationRecheck && slices.Equal(last.tenants, scope.Tenants) {
		now, err := c.mirror.Source.Revocations(ctx, admin.RevocationQuery{UnlessRevision: last.revision})
		if (err == nil || admin.IsUnknownPath(err)) && now.Revision == last.revision {
			return cmp.Or(c.copyNewSignOuts(ctx, scope, last, now.SignOuts), last.err)
		}
	}
	return c.compare(ctx, scope)
}

// copyNewSignOuts copies the sign-outs that were stored since a pass. There can be too many to compare them every time.
func (c *revocationCopy) copyNewSignOuts(ctx context.Context, scope revocations.Scope, last *revocationPass, summaries []admin.SignOutSummary) error {
	entries, positions, err := revocations.ReadSignOuts(ctx, c.mirror.Source, scope, summaries, last.signOuts)
	if err != nil || len(entries) == 0 {
		return wrap("source", err)
	}
	if err := revocations.StoreSignOuts(ctx, c.mirror.Target, entries); err != nil {
		return wrap("target", err)
	}
	next := *last
	next.signOuts = positions
	c.last.CompareAndSwap(last, &next)
	return nil
}

// compare is like copy, but does not assume that the target still has an earlier copy.
func (c *revocationCopy) compare(ctx context.Context, scope revocations.Scope) error {
	began := time.Now()
	lists, err := revocations.Read(ctx, c.mirror.Source, scope)
	if err != nil {
		return wrap("source", err)
	}
	// The subjects come first, so that a long list of sign-outs cannot delay the revocation of a stolen token.
	subjectsErr := revocations.Store(ctx, c.mirror.Target, lists.Entries)
	signOuts, positions, err := revocations.ReadSignOuts(ctx, c.mirror.Source, scope, lists.SignOuts, nil)
	if err != nil {
		return wrap("source", err)
	}
	signOutsErr := revocations.StoreMissingSignOuts(ctx, c.mirror.Target, signOuts)
	if adminretry.IsTransient(signOutsErr) {
		return wrap("target", signOutsErr)
	}
	err = wrap("target", cmp.Or(subjectsErr, signOutsErr))
	if adminretry.IsTransient(err) || err != nil && ctx.Err() != nil {
		return err
	}
	pass := &revocationPass{began, scope.Tenants, lists.Revision, uncopiedLists(&lists), err, positions}
	if last := c.last.Swap(pass); last == nil || !slices.Equal(last.uncopied, pass.uncopied) {
		for _, item := range pass.uncopied {
			adminretry.Noticef(ctx, "warning: the %s are not copied: %s", item.Name, item.Reason)
		}
	}
	return err
}

// revocationCopier returns a function that copies the lists that a promotion of the streams needs.
func (m *Mirror) revocationCopier(names ...admin.Name) func(context.Context) error {
	c, scope := &revocationCopy{mirror: m}, m.revocationScope(names)
	return func(ctx context.Context) error { return c.copy(ctx, scope) }
}

// tryRevocations copies the lists before a forced promotion, which neither a slow source nor a failure may prevent.
func (m *Mirror) tryRevocations(ctx context.Context, names []admin.Name) {
	ctx, cancel := context.WithTimeout(ctx, sourceTimeout)
	defer cancel()
	if err := m.revocationCopier(names...)(ctx); err != nil {
		adminretry.Noticef(ctx, "warning: revoked tokens may be accepted in this cluster: %v", err)
	}
}

func uncopiedLists(lists *revocations.Lists) (items []mirrorstatus.Item) {
	for _, tenant := range lists.Denied {
		items = append(items, mirrorstatus.Item{
			Name:   "revocations of tenant " + tenant,
			Reason: "the source's token lacks " + revocations.ReadPermission(tenant) + ", so this cluster accepts tokens that are revoked there",
		})
	}
	return items
}

// keepRevocations copies the lists whatever the streams' roles are, so that a revocation in either cluster reaches both.
func (r *runner) keepRevocations(ctx context.Context) {
	ctx = adminretry.WithNotices(ctx, func(string) {}) // the report has the same warnings
	for {
		pass, awaited := r.revocations.copy, false
		select {
		case <-ctx.Done():
			return
		case <-r.revocationsWanted:
			pass, awaited = r.revocations.compare, true
		case <-time.After(revocationInterval):
		}
		if v := r.view.Load(); v.source.err == nil && v.target.err == nil {
			limited, cancel := context.WithTimeout(ctx, adminretry.RequestTimeout)
			last := r.revocations.last.Load()
			r.revocationsCopied.note(pass(limited, r.revocationScope(v.names)))
			if cancel(); awaited && r.revocations.last.Load() != last {
				sleep.Wake(r.relist)
			}
		}
	}
}

// awaitsRevocations reports whether a stream must not start copying yet, because a revoked user could read the new
// records. A failure that retries cannot cure, or an existing standby's long wait, must not leave records without a
// copy. The status reports both.
func (f *streamFollower) awaitsRevocations(p pair, listedAt time.Time) bool {
	if old := f.latest.Load(); old != nil && p.dst != nil && old.dst.Incarnation == p.dst.Incarnation {
		return false
	}
	if f.startingSince.IsZero() {
		f.startingSince = listedAt
	}
	if last := f.revocations.last.Load(); last != nil && !last.at.Before(f.startingSince) && slices.Contains(last.tenants, f.name.Tenant) {
		return false
	}
	sleep.Wake(f.revocationsWanted)
	err := f.revocationsCopied.lasting()
	return err == nil || p.dst == nil && adminretry.IsTransient(err)
}

// noteRevocations adds the state of the running copy to a report.
func (r *runner) noteRevocations(report *mirrorstatus.Report) {
	if last := r.revocations.last.Load(); last != nil {
		report.Unprotected = append(report.Unprotected, last.uncopied...)
	}
	if err := r.revocationsCopied.lasting(); err != nil {
		report.RevocationError = err.Error()
	}
}

// compareRevocations adds to a report whether the target lacks revocations that a running mirror would have copied by now.
func (m *Mirror) compareRevocations(ctx context.Context, names []admin.Name, report *mirrorstatus.Report) error {
	ctx, cancel := context.WithTimeout(ctx, adminretry.RequestTimeout)
	defer cancel()
	lists, err := revocations.Read(ctx, m.Source, m.revocationScope(names))
	if err != nil {
		return wrap("source", err)
	}
	report.Unprotected = append(report.Unprotected, uncopiedLists(&lists)...)
	missing, err := revocations.Missing(ctx, m.Target, slices.DeleteFunc(lists.Entries, func(e admin.Revocation) bool {
		return !revocations.IsActive(e) || time.Since(e.RevokedAt).Abs() < maxUnconfirmed
	}))
	if err != nil {
		return wrap("target", err)
	}
	if len(missing) == 0 {
		return m.compareSignOuts(ctx, m.revocationScope(names), lists.SignOuts)
	}
	tenant := slices.Min(slices.Collect(maps.Keys(missing)))
	return fmt.Errorf("the target lacks %s of tenant %s, or hides that list from its token; check 'felix mirror run' and its log",
		term.Plural(len(missing[tenant]), "revocation"), tenant)
}

// compareSignOuts returns an error if the target lacks sign-outs that a running mirror would have copied by now.
func (m *Mirror) compareSignOuts(ctx context.Context, scope revocations.Scope, summaries []admin.SignOutSummary) error {
	entries, _, err := revocations.ReadSignOuts(ctx, m.Source, scope, summaries, nil)
	if err != nil {
		return wrap("source", err)
	}
	missing, err := revocations.MissingSignOuts(ctx, m.Target, slices.DeleteFunc(entries, func(e admin.SignOut) bool {
		return time.Since(e.RevokedAt).Abs() < maxUnconfirmed || e.Expires.Before(time.Now())
	}))
	if len(missing) == 0 {
		return wrap("target", err)
	}
	return fmt.Errorf("the target lacks %s, or hides them from its token; check the log of 'felix mirror run', which must be 0.6.0 or later",
		term.Plural(len(missing), "sign-out"))
}

// explainRevoked adds the remedy to the error for a revoked token or certificate.
func explainRevoked(err error) error {
	if hasReason(err, string(auth.ReasonRevoked)) {
		return fmt.Errorf("%w; replace the credential with a new token, or a new Secret from 'kubectl felix mirror secret'", err)
	}
	return err
}
