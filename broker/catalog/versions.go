package catalog

import (
	"slices"

	"felix.dev/felix/broker/internal/base/capability"
)

// A command is encoded in the lowest version that can represent it, so that brokers of earlier releases can
// apply the log as long as no newer feature is used.

// VersionShardState is the version of commands that use caches or compression. It equals the format version that added
// those features, per-shard state and record metadata.
const VersionShardState = 6

// VersionRebalancing is the version of commands that pin, rebalance, add groups or record a shard history, and the
// format version that added those features.
const VersionRebalancing = 7

// versionKeyOrder is the version of commands that record placements or use Kafka's routings, and their format version.
const versionKeyOrder = 9

// MaxGroups is the limit of data groups before VersionRebalancing is finalized. MaxDataGroups is the limit afterwards.
const MaxGroups = 64

// latestVersions maps a command kind to its highest version. Kinds that have only version 1 are omitted.
var latestVersions = map[Kind]int{
	FoundCluster{}.kind(): 7, SetSettings{}.kind(): 2, ImportStreams{}.kind(): 9,
	CreateStream{}.kind(): 9, UpdateStream{}.kind(): 9, SealStream{}.kind(): 9,
	BeginMove{}.kind(): 7, FinishMove{}.kind(): 7, CancelMove{}.kind(): 7, AddGroups{}.kind(): 7,
	PinShard{}.kind(): 7, PinLeader{}.kind(): 7, SetAutoRebalance{}.kind(): 7,
	StartRebalance{}.kind(): 7, FinishRebalance{}.kind(): 7, CancelRebalance{}.kind(): 7, Finalize{}.kind(): 8,
	CordonBroker{}.kind(): 9, MergeRevocations{}.kind(): 9, MergeSignOuts{}.kind(): 10,
}

// CommandVersion returns the version in which a command is encoded. See Requires for the capability that must be
// enabled before the command is proposed.
func CommandVersion(cmd Command) int {
	switch {
	case usesSignOuts(cmd):
		return int(capability.SignOuts.Version())
	case usesRevocations(cmd):
		return int(capability.Revocations.Version())
	case usesCordon(cmd):
		return int(capability.Cordons.Version())
	case usesRoleReason(cmd):
		return int(capability.RoleReasons.Version())
	case usesRoleCondition(cmd):
		return int(capability.RoleConditions.Version())
	case usesPlacements(cmd), usesKafkaRouting(cmd):
		return versionKeyOrder
	case usesShardLimit(cmd), usesEpochs(cmd), usesCompaction(cmd), usesStorageCompression(cmd), usesTopicConfig(cmd), usesMirror(cmd):
		return int(capability.ShardLimits.Version())
	case usesRebalancing(cmd), usesShardHistory(cmd):
		return VersionRebalancing
	case usesCompact(cmd):
		return int(capability.CompactPolicy.Version())
	case usesCacheOrCompression(cmd):
		return VersionShardState
	case usesRestore(cmd):
		return 5
	case usesRejectNew(cmd):
		return 4
	case usesPostgres(cmd):
		return 3
	case usesVersion2(cmd):
		return 2
	}
	return 1
}

// Knows returns the highest format version that this release supports.
func Knows() int { return int(capability.Latest) }

// usesVersion2 reports whether a command uses voters, owners or conditions, which version 2 added.
func usesVersion2(cmd Command) bool {
	switch c := cmd.(type) {
	case FoundCluster:
		return c.Settings.Voters != 0
	case SetSettings:
		return c.Settings.Voters != 0
	case ImportStreams:
		return slices.ContainsFunc(c.Entries, func(e Entry) bool { return e.Owner != (Owner{}) })
	case CreateStream:
		return c.Owner != (Owner{})
	case UpdateStream:
		return c.Change.Owner != nil || c.Change.If != (Condition{})
	case SealStream:
		return c.If != (Condition{})
	}
	return false
}

// usesPostgres reports whether a command uses Postgres durability, which version 3 added.
func usesPostgres(cmd Command) bool {
	switch c := cmd.(type) {
	case ImportStreams:
		return slices.ContainsFunc(c.Entries, func(e Entry) bool { return e.Spec.Durability == Postgres })
	case CreateStream:
		return c.Spec.Durability == Postgres
	}
	return false
}

// usesRetention reports whether cmd contains a retention policy that matches.
func usesRetention(cmd Command, matches func(Retention) bool) bool {
	switch c := cmd.(type) {
	case ImportStreams:
		return slices.ContainsFunc(c.Entries, func(e Entry) bool { return matches(e.Spec.Retention) })
	case CreateStream:
		return matches(c.Spec.Retention)
	case UpdateStream:
		return c.Change.Retention != nil && matches(*c.Change.Retention)
	}
	return false
}

// usesRejectNew reports whether a command uses RejectNew, which version 4 added.
func usesRejectNew(cmd Command) bool {
	return usesRetention(cmd, func(r Retention) bool { return r.OnFull == RejectNew })
}

func usesCompact(cmd Command) bool {
	return usesRetention(cmd, func(r Retention) bool { return r.Compact })
}

func usesRebalancing(cmd Command) bool {
	switch c := cmd.(type) {
	case AddGroups, PinShard, PinLeader, SetAutoRebalance, StartRebalance, FinishRebalance, CancelRebalance:
		return true
	case FoundCluster:
		return c.Settings.Groups > MaxGroups
	case BeginMove:
		return c.Cause != CauseDrain
	case FinishMove:
		return c.Cause != CauseDrain
	case CancelMove:
		return c.Cause != CauseDrain
	}
	return false
}

func usesCacheOrCompression(cmd Command) bool {
	switch c := cmd.(type) {
	case ImportStreams:
		return slices.ContainsFunc(c.Entries, func(e Entry) bool { return e.isCacheOrCompressed() })
	case CreateStream:
		return (&Entry{Spec: c.Spec}).isCacheOrCompressed()
	case UpdateStream:
		return c.Change.Compression != nil || c.Change.Cache != nil
	}
	return false
}

func (e *Entry) isCacheOrCompressed() bool {
	return e.Spec.Name.IsCache() || e.Spec.Cache != CacheLimits{} || e.Spec.Compression != CompressionNone
}

func (s *State) anyRejectNew() bool {
	return s.anyEntry(func(e *Entry) bool { return e.Spec.Retention.OnFull == RejectNew })
}

func (s *State) anyPostgres() bool {
	return s.anyEntry(func(e *Entry) bool { return e.Spec.Durability == Postgres })
}

func (s *State) anyOwned() bool {
	return s.anyEntry(func(e *Entry) bool { return e.Owner != (Owner{}) })
}

func (s *State) anyEntry(match func(*Entry) bool) bool {
	for e := range s.All() {
		if match(e) {
			return true
		}
	}
	return false
}

func usesKafkaRouting(cmd Command) bool {
	return createsStream(cmd, func(s *StreamSpec) bool { return s.Routing.IsKafka() })
}

func usesTopicConfig(cmd Command) bool {
	update, _ := cmd.(UpdateStream)
	return update.Change.TopicConfig != "" || createsStream(cmd, func(s *StreamSpec) bool { return s.TopicConfig != "" })
}
