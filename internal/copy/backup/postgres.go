package backup

import (
	"context"
	"maps"
	"slices"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/internal/copy/adminretry"
)

// noteDatabaseGroups records the positions of the groups of Postgres streams. An unavailable database does not fail the
// backup of the other streams.
func (c *backupRun) noteDatabaseGroups(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, adminretry.RequestTimeout)
	defer cancel()
	for _, s := range c.streams {
		if s.Spec.Durability != string(catalog.Postgres) || s.deleted.Load() {
			continue
		}
		list, err := c.broker.ConsumerGroups(ctx, admin.ConsumerGroupQuery{Tenant: s.Spec.Tenant, Namespace: s.Spec.Namespace, Stream: s.Spec.Stream})
		if err != nil || list.MissingShards > 0 {
			adminretry.Noticef(ctx, "the positions of the consumer groups of Postgres stream %s are unavailable and were not recorded", s.Spec.Name)
			continue
		}
		s.notes.Groups = make(map[string]uint64, len(list.Groups))
		for i := range list.Groups {
			for _, shard := range list.Groups[i].Shards { // a Postgres stream has one shard
				s.notes.Groups[list.Groups[i].Group] = shard.Committed
			}
		}
	}
}

// warnDatabaseGroups reports the positions at which the groups of a Postgres stream match the restored streams. A restore
// does not move them, because the original deployment may still use the database.
func (s *restoreSource) warnDatabaseGroups() {
	for _, group := range slices.Sorted(maps.Keys(s.Groups)) {
		s.warnf("group %q is in the database and was not restored; if it writes to restored streams or caches and is beyond offset %d, "+
			"move it there with 'felix group seek' before you start its workers", group, s.Groups[group])
	}
}
