package revocations

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/rules/revocation"
)

// Broker is the part of the admin API that copies revocations.
type Broker interface {
	Revocations(ctx context.Context, q admin.RevocationQuery) (admin.RevocationList, error)
	MergeRevocations(ctx context.Context, entries []admin.Revocation) error
	SignOuts(ctx context.Context, q admin.SignOutQuery) (admin.SignOutList, error)
	MergeSignOuts(ctx context.Context, entries []admin.SignOut) error
}

// Scope selects the lists to copy.
type Scope struct {
	// Tenants are the tenants of the copied streams, in order.
	Tenants []string
	// All adds every other list that is available.
	All bool
}

// ScopeOf returns the scope for a copy of the given streams.
func ScopeOf(streams []admin.Name, all bool) Scope {
	tenants := map[string]bool{}
	for _, name := range streams {
		tenants[name.Tenant] = true
	}
	return Scope{slices.Sorted(maps.Keys(tenants)), all}
}

// Select returns a copy of the entries that are in the scope.
func (s Scope) Select(entries []admin.Revocation) []admin.Revocation {
	return slices.DeleteFunc(slices.Clone(entries), func(e admin.Revocation) bool { return !s.includes(e.Tenant) })
}

func (s Scope) includes(tenant string) bool {
	_, named := slices.BinarySearch(s.Tenants, tenant)
	return tenant != revocation.Certificates && (named || s.All)
}

// Lists is the result of Read.
type Lists struct {
	Entries []admin.Revocation
	// Revision covers every list that the credential may read.
	Revision string
	// Denied has the tenants of the scope whose lists the credential may not read.
	Denied []string
	// SignOuts is the argument of ReadSignOuts.
	SignOuts []admin.SignOutSummary
}

// ReadPermission returns the weakest permission that can read a tenant's list.
func ReadPermission(tenant string) string { return "stream.read on stream:" + tenant + "/*" }

// Read returns the lists in a scope. An earlier release and a missing permission are not errors.
func Read(ctx context.Context, from Broker, s Scope) (Lists, error) {
	all, err := from.Revocations(ctx, admin.RevocationQuery{Lifted: true, CopiesSignOuts: true})
	if admin.IsUnknownPath(err) {
		return Lists{}, nil
	} else if err != nil {
		return Lists{}, fmt.Errorf("read the revocations: %w", err)
	}
	lists, seen := Lists{Entries: s.Select(all.Revocations), Revision: all.Revision, SignOuts: all.SignOuts}, byTenant(all.Revocations)
	for _, tenant := range s.Tenants {
		if len(seen[tenant]) > 0 {
			continue
		}
		// The first response does not distinguish an empty list from a hidden one.
		if _, err := from.Revocations(ctx, admin.RevocationQuery{Tenant: tenant}); isForbidden(err) {
			lists.Denied = append(lists.Denied, tenant)
		} else if err != nil && !admin.IsUnknownPath(err) { // during an upgrade, an older broker can receive this request
			return Lists{}, fmt.Errorf("read the revocations of tenant %s: %w", tenant, err)
		}
	}
	return lists, nil
}

// Missing returns the entries whose merge would change the broker's lists, by tenant. A list that the broker lacks or
// hides counts as empty.
func Missing(ctx context.Context, to Broker, entries []admin.Revocation) (map[string][]admin.Revocation, error) {
	if len(entries) == 0 {
		return map[string][]admin.Revocation{}, nil
	}
	stored, err := Read(ctx, to, Scope{All: true})
	if err != nil {
		return nil, err
	}
	have, missing := byTenant(stored.Entries), map[string][]admin.Revocation{}
	for tenant, wanted := range byTenant(entries) {
		list := new(revocation.List).Merge(have[tenant]...)
		for _, e := range list.Merge(wanted...).Changes(list) {
			missing[tenant] = append(missing[tenant], admin.Revocation(e))
		}
	}
	return missing, nil
}

// Store merges the entries that the broker lacks, and sends no change if it lacks none. A failure affects only its own
// tenant. If the broker cannot accept a list that revokes no subject, Store omits that list.
func Store(ctx context.Context, to Broker, entries []admin.Revocation) error {
	missing, err := Missing(ctx, to, entries)
	for _, tenant := range slices.Sorted(maps.Keys(missing)) {
		failed := to.MergeRevocations(ctx, missing[tenant])
		remedy := remedyFor(failed, tenant)
		if failed != nil && err == nil && (remedy == "" || slices.ContainsFunc(missing[tenant], IsActive)) {
			err = fmt.Errorf("store the revocations of tenant %s: %w%s", tenant, failed, remedy)
		}
	}
	return err
}

// remedyFor returns advice to append to err if the broker's release, its format version or the credential caused it.
func remedyFor(err error, tenant string) string {
	switch e, _ := errors.AsType[*admin.Error](err); {
	case admin.IsUnknownPath(err), e != nil && e.Detail != nil && e.Detail.Reason == admin.ReasonNotFinalized:
		return "; upgrade the brokers that receive them, and run 'felix cluster finalize'"
	case isForbidden(err):
		return "; use a token with stream.manage on stream:" + tenant + "/*"
	}
	return ""
}

// IsActive reports whether an entry is a revocation and not a marker.
func IsActive(e admin.Revocation) bool { return !e.Cutoff.IsZero() }

// Revokes reports whether a tenant has a revoked subject once the entries are merged.
func Revokes(entries []admin.Revocation, tenant string) bool {
	return new(revocation.List).Merge(byTenant(entries)[tenant]...).Active() > 0
}

// Tenants returns the tenants of the entries, in order.
func Tenants(entries []admin.Revocation) []string { return slices.Sorted(maps.Keys(byTenant(entries))) }

func byTenant(entries []admin.Revocation) map[string][]revocation.Entry {
	lists := map[string][]revocation.Entry{}
	for i := range entries {
		lists[entries[i].Tenant] = append(lists[entries[i].Tenant], revocation.Entry(entries[i]))
	}
	return lists
}

func isForbidden(err error) bool { return errors.Is(err, &admin.Error{Code: admin.CodeForbidden}) }
