package revocations

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/rules/revocation"
)

// Positions has, for each tenant, the admin.SignOutList.Position through which its sign-outs were read.
type Positions map[string]string

// ReadSignOuts returns the sign-outs in a scope that follow the given positions, and the new positions. The summaries are
// those of an admin.RevocationList, so an earlier release has none.
func ReadSignOuts(ctx context.Context, from Broker, s Scope, summaries []admin.SignOutSummary, since Positions) ([]admin.SignOut, Positions, error) {
	var entries []admin.SignOut
	next := Positions{}
	for _, summary := range summaries {
		tenant := summary.Tenant
		if !s.includes(tenant) {
			continue
		}
		next[tenant] = summary.Position
		if since[tenant] == summary.Position {
			continue
		}
		list, err := from.SignOuts(ctx, admin.SignOutQuery{Tenant: tenant, After: since[tenant]})
		if err != nil {
			return nil, nil, fmt.Errorf("read the sign-outs of tenant %s: %w", tenant, err)
		}
		entries = append(entries, list.SignOuts...)
		next[tenant] = list.Position
	}
	return entries, next, nil
}

// SelectSignOuts returns a copy of the entries that are in the scope and may still reject a token.
func (s Scope) SelectSignOuts(entries []admin.SignOut, now time.Time) []admin.SignOut {
	return slices.DeleteFunc(slices.Clone(entries), func(e admin.SignOut) bool {
		return !s.includes(e.Tenant) || e.Expires.Add(revocation.SignOutGrace).Before(now)
	})
}

// MissingSignOuts returns the entries that the broker lacks. A list that the broker lacks or hides counts as empty.
func MissingSignOuts(ctx context.Context, to Broker, entries []admin.SignOut) ([]admin.SignOut, error) {
	type key struct{ tenant, subject, id string }
	expires := map[key]time.Time{}
	for tenant := range signOutsByTenant(entries) {
		stored, err := to.SignOuts(ctx, admin.SignOutQuery{Tenant: tenant})
		if err != nil && !admin.IsUnknownPath(err) && !isForbidden(err) {
			return nil, fmt.Errorf("read the sign-outs of tenant %s: %w", tenant, err)
		}
		for _, e := range stored.SignOuts {
			expires[key{tenant, e.Subject, e.ID}] = e.Expires
		}
	}
	return slices.DeleteFunc(slices.Clone(entries), func(e admin.SignOut) bool {
		return !e.Expires.After(expires[key{e.Tenant, e.Subject, e.ID}])
	}), nil
}

// StoreSignOuts merges the entries. A failure affects only its own tenant.
func StoreSignOuts(ctx context.Context, to Broker, entries []admin.SignOut) (err error) {
	lists := signOutsByTenant(entries)
	for _, tenant := range slices.Sorted(maps.Keys(lists)) {
		failed := to.MergeSignOuts(ctx, lists[tenant])
		if failed != nil && err == nil {
			err = fmt.Errorf("store the sign-outs of tenant %s: %w%s", tenant, failed, remedyFor(failed, tenant))
		}
	}
	return err
}

// StoreMissingSignOuts is like StoreSignOuts, but sends only the entries that the broker lacks.
func StoreMissingSignOuts(ctx context.Context, to Broker, entries []admin.SignOut) error {
	missing, err := MissingSignOuts(ctx, to, entries)
	if err != nil {
		return err
	}
	return StoreSignOuts(ctx, to, missing)
}

func signOutsByTenant(entries []admin.SignOut) map[string][]admin.SignOut {
	lists := map[string][]admin.SignOut{}
	for _, e := range entries {
		lists[e.Tenant] = append(lists[e.Tenant], e)
	}
	return lists
}
