package adminapi

import (
	"fmt"

	"felix.dev/felix/broker/catalog"
)

// sharedRecordsWarnings warns if another stream of the tenant is stored in the same database stream. It does not name
// that stream, which the caller may not be allowed to see.
func (a Streams) sharedRecordsWarnings(spec *catalog.StreamSpec) []string {
	if spec.Durability != catalog.Postgres {
		return nil
	}
	for s := range a.Registry.All() {
		if other := &s.Entry.Spec; other.Name != spec.Name && other.Name.Tenant == spec.Name.Tenant && other.Database == spec.Database {
			return []string{fmt.Sprintf("another stream also has the name %s in this database, so they share records and each one's retention deletes them; "+
				"to separate them, create a stream with another name in the database, and copy the records that it needs before you delete this one. "+
				"A deletion leaves the records in the database, but not the consumer groups and commit values", spec.Database.Stream)}
		}
	}
	return nil
}
