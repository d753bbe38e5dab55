package capability

import "strings"

// Version is a format version. Up to 10 it equals the version of the catalog's commands.
type Version int

const (
	// Baseline is the version of release 0.1.0, the oldest that can be upgraded.
	Baseline Version = 4
	// Implicit is the version of release 0.2.0, which enabled its features as soon as every broker was upgraded. For
	// compatibility, the first request for one of those features finalizes this version automatically.
	Implicit Version = 6
	// Latest is the highest version that this release supports.
	Latest Version = 10

	// testVersion is far above any release, so that no release accepts data that a test build finalized.
	testVersion Version = 1000
)

// releases has the first release that supports each format version above Baseline.
var releases = map[Version]string{5: "0.2.0", 6: "0.2.0", 7: "0.3.0", 8: "0.4.0", 9: "0.5.0", 10: "0.6.0"}

// release describes the releases that support v.
func (v Version) release() string {
	if number, ok := releases[v]; ok {
		return number + " or later"
	}
	return "a build that supports it"
}

// Capability is a feature that brokers of an earlier format version cannot read or serve.
type Capability int

// The capabilities. The zero value is always enabled.
const (
	Base Capability = iota
	Proxy
	PartialSegments
	Restore
	ForcedRecovery
	CatalogJournal
	Caches
	Compression
	ShardState
	RecordMetadata
	Rebalancing
	KafkaOffsets
	KafkaMembers
	GroupPolicies
	CommitConditions
	CounterRemoval
	MessageIDs
	EventTags
	ShardHistory
	RecordFields
	CompactPolicy
	ShardLimits
	ProducerExpiry
	LargeSnapshots
	SealedEpochs
	GroupRuns
	CompressedBatches
	Compaction
	TopicConfig
	WideHeaders
	SimpleKafkaGroups
	KafkaRetention
	KafkaAddresses
	FollowerReads
	Standby
	KeyPlacements
	KeptTombstones
	KafkaRouting
	Cordons
	RoleReasons
	RoleConditions
	Revocations
	SignOuts
	// Test exists only in test builds; see Supported. It is required to create a stream named TestStream.
	Test
)

var table = [...]struct {
	name    string
	version Version
}{
	Base:              {"streams", Baseline},
	Proxy:             {"proxied subscriptions", 5},
	PartialSegments:   {"freeing part of a segment", 5},
	Restore:           {"restoring a backup", 5},
	ForcedRecovery:    {"forced recovery", 5},
	CatalogJournal:    {"the catalog journal", 5},
	Caches:            {"caches", 6},
	Compression:       {"stream compression", 6},
	ShardState:        {"consumer groups, commits and trims", 6},
	RecordMetadata:    {"record keys, headers and publishers", 6},
	Rebalancing:       {"rebalancing, pins and added groups", 7},
	KafkaOffsets:      {"offsets of Kafka groups", 7},
	KafkaMembers:      {"stored members of Kafka groups", 7},
	CommitConditions:  {"commits with conditions on keys", 7},
	CounterRemoval:    {"deleting and expiring counters", 7},
	MessageIDs:        {"message IDs", 7},
	EventTags:         {"incarnation tags in HTTP event ids", 7},
	ShardHistory:      {"key order across added shards", 7},
	GroupPolicies:     {"retry policies, ordering and stored dead letters of consumer groups", 7},
	RecordFields:      {"null values, producer times and record sequences", 7},
	CompactPolicy:     {"the compact cleanup policy", 7},
	ShardLimits:       {"shards above their share of a size limit", 8},
	ProducerExpiry:    {"expiry of idempotent producers", 8},
	LargeSnapshots:    {"Raft snapshots above 64 MiB", 8},
	GroupRuns:         {"runs of one key in ordered groups", 8},
	SealedEpochs:      {"sealed additions of shards", 8},
	CompressedBatches: {"storage compression", 8},
	Compaction:        {"key compaction", 8},
	TopicConfig:       {"stored settings of Kafka topics", 8},
	WideHeaders:       {"Kafka headers beyond the native limits", 8},
	SimpleKafkaGroups: {"the protocol type of Kafka groups without members", 8},
	KafkaRetention:    {"the retention time of Kafka offsets", 8},
	KafkaAddresses:    {"the Kafka IDs of stopped brokers", 8},
	FollowerReads:     {"reads from followers", 8},
	Standby:           {"standby streams", 8},
	KeyPlacements:     {"the recorded hashes of publishers", 9},
	KeptTombstones:    {"compaction of streams with added shards", 9},
	KafkaRouting:      {"the routings murmur2 and crc32", 9},
	Cordons:           {"cordoned brokers", 9},
	RoleReasons:       {"failover drills and aborted switches", 9},
	RoleConditions:    {"preconditions on the role of a stream", 9},
	Revocations:       {"revoking tokens", 9},
	SignOuts:          {"revoking single tokens and sessions", 10},
	Test:              {"the test capability", testVersion},
}

// Version returns the format version that enables the capability.
func (c Capability) Version() Version { return table[c].version }

// String returns the name of the capability in messages.
func (c Capability) String() string { return table[c].name }

const (
	// TestBuild is the suffix of a build's version string that adds the capability Test. The string is set by the
	// linker, so no flag, setting or variable turns a released binary into a test build.
	TestBuild = "+test-capability"
	// TestStream is the name of the stream that requires Test.
	TestStream = "felix-test-capability"
)

// Supported returns the highest format version of the build with the given version string.
func Supported(build string) Version {
	if strings.HasSuffix(build, TestBuild) {
		return testVersion
	}
	return Latest
}
