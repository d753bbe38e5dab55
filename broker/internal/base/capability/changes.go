package capability

// changes lists the capabilities that affect applications that use no new feature.
var changes = []struct {
	capability Capability
	text       string
}{
	{GroupPolicies, "Consumer groups without a policy get the brokers' group_policy, by default 15 attempts with backoff, " +
		"instead of 5 immediate attempts. To keep those, set max_attempts to 5 and max_backoff to 1ms."},
	{GroupPolicies, "Dead letters store a copy of their record, which outlasts retention."},
	{EventTags, "HTTP event ids gain a tag that identifies the stream. Earlier ids remain valid."},
	{ShardLimits, "When a stream gains shards, an existing shard can keep more than its equal share of the size limit."},
	{ProducerExpiry, "Idle idempotent producers expire after 24 hours, or after 10 minutes if their memory is full. " +
		"With full memory, a retry of any but the last batch can fail with sequence_expired."},
}

// Changes describes how the behaviour of existing applications changes when version to replaces version from.
func Changes(from, to Version) (texts []string) {
	for _, c := range changes {
		if v := c.capability.Version(); from < v && v <= to {
			texts = append(texts, c.text)
		}
	}
	return texts
}
