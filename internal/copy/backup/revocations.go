package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/copy/adminretry"
	"felix.dev/felix/internal/copy/revocations"
	"felix.dev/felix/internal/rules/revocation"
)

// copyRevocations stores every revocation list that the credential may read in m, whose streams must be complete.
func (c *backupRun) copyRevocations(ctx context.Context, m *manifest) error {
	names := make([]admin.Name, len(m.Streams))
	for i := range m.Streams {
		names[i] = m.Streams[i].Spec.Name
	}
	lists, err := adminretry.Do(ctx, func(ctx context.Context) (revocations.Lists, error) {
		return revocations.Read(ctx, c.broker, revocations.ScopeOf(names, true))
	})
	for _, tenant := range lists.Denied {
		adminretry.Noticef(ctx, "warning: the backup lacks the revocations of tenant %s, so a restore can accept revoked tokens; the token needs %s",
			tenant, revocations.ReadPermission(tenant))
	}
	m.notes.Revocations, m.Revokes = lists.Entries, slices.ContainsFunc(lists.Entries, revocations.IsActive)
	if err != nil {
		return err
	}
	m.notes.SignOuts, err = adminretry.Do(ctx, func(ctx context.Context) ([]admin.SignOut, error) {
		entries, _, err := revocations.ReadSignOuts(ctx, c.broker, revocations.ScopeOf(names, true), lists.SignOuts, nil)
		return entries, err
	})
	m.SignsOut = len(m.notes.SignOuts) > 0
	return err
}

// signOuts returns the sign-outs in the manifest's notes.
func (m *manifest) signOuts() []admin.SignOut {
	if m.notes == nil {
		return nil
	}
	return m.notes.SignOuts
}

// revocations returns the entries in the manifest's notes.
func (m *manifest) revocations() []admin.Revocation {
	if m.notes == nil {
		return nil
	}
	return m.notes.Revocations
}

// checkRevocations returns ErrCorrupt unless a broker would accept the manifest's revocations.
func (m *manifest) checkRevocations() error {
	entries := m.revocations()
	lacksSignOuts := m.SignsOut && len(m.signOuts()) == 0
	if m.Revokes && len(entries) == 0 || lacksSignOuts {
		return fmt.Errorf("%w: the manifest's revocations are missing", ErrCorrupt)
	}
	for i := range entries {
		if err := (*revocation.Entry)(&entries[i]).Validate(); err != nil {
			return fmt.Errorf("%w: invalid revocation: %w", ErrCorrupt, err)
		}
	}
	return nil
}

// restoreRevocations merges the lists of the restored streams' tenants, or all lists if no stream is named.
func (r *Repository) restoreRevocations(ctx context.Context, b Broker, sel selection, o *RestoreOptions) error {
	entries, signOuts, err := r.readRevocations(ctx, sel)
	if err != nil {
		return err
	}
	if o.As != (admin.Name{}) && o.As.Tenant != o.Streams[0].Tenant { // one subject can name different users in two tenants
		if from := o.Streams[0].Tenant; revocations.Revokes(entries, from) {
			adminretry.Noticef(ctx, "warning: the revocations of tenant %s do not apply in tenant %s; if both have the same users, revoke them there too", from, o.As.Tenant)
		}
		return nil
	}
	scope := revocations.ScopeOf(o.Streams, len(o.Streams) == 0)
	entries, signOuts = scope.Select(entries), scope.SelectSignOuts(signOuts, time.Now())
	_, err = adminretry.Do(ctx, func(ctx context.Context) (struct{}, error) {
		if err := revocations.Store(ctx, b, entries); err != nil {
			return struct{}{}, err
		}
		return struct{}{}, revocations.StoreMissingSignOuts(ctx, b, signOuts)
	})
	if err != nil {
		return fmt.Errorf("no stream was restored: %w; to restore the streams although revoked tokens may then read them, use --no-revocations", err)
	}
	for _, tenant := range revocations.Tenants(entries) {
		adminretry.Noticef(ctx, "merged the revocations of tenant %s; repeat any that are newer than the last backup", tenant)
	}
	return nil
}

// readRevocations returns the entries of the selected backups, and the later changes of their tenants' lists. The
// newest backups can be those of another tenant or of a rebuilt cluster, so it reads back to one with the same streams.
func (r *Repository) readRevocations(ctx context.Context, sel selection) ([]admin.Revocation, []admin.SignOut, error) {
	signOuts := map[admin.SignOut]bool{}
	read, tenants, entries := map[string]bool{}, map[string]bool{}, map[admin.Revocation]bool{}
	for _, s := range sel.streams {
		for i := 0; !read[s.backup] && i < len(s.revocations); i++ {
			entries[s.revocations[i]], tenants[s.revocations[i].Tenant] = true, true
		}
		for i := 0; !read[s.backup] && i < len(s.signOuts); i++ {
			signOuts[s.signOuts[i]], tenants[s.signOuts[i].Tenant] = true, true
		}
		read[s.backup], tenants[s.Spec.Tenant] = true, true
	}
	ids, err := r.listIDs(ctx)
	if err != nil {
		return nil, nil, err
	}
	for _, id := range ids {
		if read[id] {
			break
		}
		n, err := r.readNotes(ctx, id)
		if isUnusable(err) {
			adminretry.Noticef(ctx, "warning: the revocations of the newer backup %s are not restored: %v", id, err)
		} else if err != nil && !errors.Is(err, fs.ErrNotExist) { // a backup can be pruned after it was listed
			return nil, nil, err
		}
		for i := range n.Revocations {
			if tenants[n.Revocations[i].Tenant] {
				entries[n.Revocations[i]] = true
			}
		}
		for _, e := range n.SignOuts {
			if tenants[e.Tenant] {
				signOuts[e] = true
			}
		}
		if !slices.ContainsFunc(sel.streams, func(s *restoreSource) bool { _, found := n.Streams[s.Incarnation]; return !found }) {
			break
		}
	}
	// The newest come first, so that a lift ends an old cutoff before a later revocation can inherit it.
	return slices.SortedFunc(maps.Keys(entries), func(a, b admin.Revocation) int {
		return cmp.Or(b.RevokedAt.Compare(a.RevokedAt), b.EndedAt.Compare(a.EndedAt))
	}), slices.Collect(maps.Keys(signOuts)), nil
}
