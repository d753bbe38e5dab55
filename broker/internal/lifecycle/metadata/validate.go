package metadata

import (
	"fmt"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/sizelimit"
)

// intended returns the addition of shards that c begins, or else c. Checking it early spares publishers a pause.
func intended(c catalog.Change) catalog.Change {
	if c.Step != nil && c.Step.Adding != nil {
		return *c.Step.Adding
	}
	return c
}

// checkChange rejects adding shards to a stream that rejects records when full, if the per-shard limit would shrink.
func checkChange(spec *catalog.StreamSpec, c catalog.Change) error {
	c = intended(c)
	retention := spec.Retention
	if c.Retention != nil {
		retention = *c.Retention
	}
	if c.Mirror == nil && c.Shards != nil && *c.Shards > spec.Shards && retention.OnFull == catalog.RejectNew &&
		sizelimit.Share(retention.MaxBytes, *c.Shards) < sizelimit.Share(spec.Retention.MaxBytes, spec.Shards) {
		return &catalog.InvalidError{
			Name: spec.Name, Err: fmt.Errorf("%d shards would each have less capacity than the current %d and could reject new records: "+
				"increase the retention size along with the shard count",
				*c.Shards, spec.Shards),
		}
	}
	return nil
}
