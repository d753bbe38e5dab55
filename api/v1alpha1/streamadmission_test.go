package v1alpha1_test

import (
	"strings"
	"testing"

	"felix.dev/felix/internal/testkit/crdtest"
)

const streamHeader = `
apiVersion: felix.dev/v1alpha1
kind: FelixStream
metadata: {name: orders, namespace: shop}
spec:
`

// TestStreamAdmission has an accepted and a refused example of each rule.
func TestStreamAdmission(t *testing.T) {
	a := crdtest.Load(t, "felixstreams")
	seen := checkExamples(t, a, streamHeader, streamExamples())
	long := strings.Replace(streamHeader, "orders", strings.Repeat("o", 129), 1)
	for message := range checkExamples(t, a, long, []example{
		{name: "a long name", to: "brokerRef: {name: felix}", want: "set spec.streamName"},
		{name: "a long name with a short one on the wire", to: "brokerRef: {name: felix}\nstreamName: o"},
	}) {
		seen[message] = true
	}
	checkAllRefused(t, a, seen)
}

func streamExamples() []example {
	const (
		least = "brokerRef: {name: felix}\n"
		named = least + "streamName: Orders_1\ntenant: acme\nstreamNamespace: eu\n"
		shard = least + "shards: 4\n"

		stored = least + "durability: Postgres\npostgres: {secretRef: {name: db}, stream: shop_orders}\n"
	)
	return []example{
		{name: "the least", to: least},
		{name: "no broker", to: "shards: 1", want: "brokerRef"},
		{name: "another broker", from: least, to: "brokerRef: {name: other}", want: "brokerRef cannot be changed"},

		{name: "a name", to: named},
		{name: "not a name", to: least + "streamName: .hidden", want: "streamName"},
		{name: "another name", from: named, to: least + "streamName: other\ntenant: acme\nstreamNamespace: eu", want: "streamName cannot be changed"},
		{name: "a name later", from: least, to: least + "streamName: orders", want: "streamName cannot be added or removed"},
		{name: "another tenant", from: named, to: least + "streamName: Orders_1\ntenant: other\nstreamNamespace: eu", want: "tenant cannot be changed"},
		{name: "a tenant later", from: least, to: least + "tenant: shop", want: "tenant cannot be added or removed"},
		{name: "another namespace", from: least, to: least + "streamNamespace: eu", want: "streamNamespace cannot be changed"},

		{name: "the durability that is meant", from: least, to: least + "durability: Durable"},
		{name: "another durability", from: least, to: least + "durability: Quorum", want: "durability cannot be changed"},
		{name: "an unknown durability", to: least + "durability: Paper", want: "durability"},
		{name: "a database", to: least + "durability: Postgres\npostgres: {secretRef: {name: db}}"},
		{name: "a database without a Secret", to: least + "durability: Postgres", want: "postgres is required with durability Postgres"},
		{name: "a database and its stream there", from: stored, to: stored},
		{name: "another Secret", from: stored, to: least + "durability: Postgres\npostgres: {secretRef: {name: other}, stream: shop_orders}", want: "postgres cannot be changed"},
		{name: "another stream of the database", from: stored, to: least + "durability: Postgres\npostgres: {secretRef: {name: db}}", want: "postgres cannot be changed"},
		{name: "a database in shards", to: stored + "shards: 2", want: "shards must be 1 with durability Postgres"},
		{name: "a Secret for nothing", to: least + "postgres: {secretRef: {name: db}}", want: "postgres is required with durability Postgres"},

		{name: "more shards", from: shard, to: least + "shards: 8"},
		{name: "fewer shards", from: shard, to: least + "shards: 3"},
		{name: "fewer shards by leaving them out", from: shard, to: least},
		{name: "too many shards", to: least + "shards: 257", want: "shards"},

		{name: "retention", to: least + "retention: {maxBytes: 1Gi, maxAge: 24h, onFull: RejectNew}"},
		{name: "rejecting without a bound", to: least + "retention: {maxAge: 24h, onFull: RejectNew}", want: "RejectNew requires retention.maxBytes"},
		{name: "retention of nothing", to: least + "retention: {maxBytes: 0}", want: "retention.maxBytes must be greater than 0"},
		{name: "age in days", to: least + "retention: {maxAge: 7d}", want: "write 168h"},
		{name: "RejectNew in PostgreSQL", to: least + "durability: Postgres\npostgres: {secretRef: {name: db}}\nretention: {maxBytes: 1Gi, onFull: RejectNew}", want: "not supported with durability Postgres"},
		{name: "long Secret name", to: least + "durability: Postgres\npostgres: {secretRef: {name: " + strings.Repeat("a", 252) + "}}", want: "secretRef is too long"},
		{name: "a short age", to: least + "retention: {maxAge: 500ms}", want: "retention.maxAge must be at least 1s"},
		{name: "an age in memory", to: least + "durability: Memory\nretention: {maxAge: 1h, maxBytes: 1Gi}"},
		{name: "an age in memory without a bound", to: least + "durability: Memory\nretention: {maxAge: 1h}", want: "maxAge requires retention.maxBytes"},
		{name: "compact", from: least, to: least + "retention: {compact: true}"},
		{name: "limits without compact", to: least + "retention: {compact: false, maxAge: 1h}"},
		{name: "compact with an age limit", to: least + "retention: {compact: true, maxAge: 1h}", want: "keeps all records"},
		{name: "routing added", from: least, to: least + "routing: Murmur2"},
		{name: "routing changed", from: least + "routing: Murmur2", to: least + "routing: CRC32", want: "routing cannot be changed"},
		{name: "compact with a size limit", to: least + "retention: {compact: true, maxBytes: 1Gi}", want: "keeps all records"},
		{name: "compaction", from: least, to: least + "storageCompression: Zstd\ncompaction: {enabled: true, minLag: 0s, maxLag: 1h, tombstoneLifetime: 48h}"},
		{name: "compaction in memory", to: least + "durability: Memory\ncompaction: {enabled: true}", want: "compaction requires"},
		{name: "storage compression in memory", to: least + "durability: Memory\nstorageCompression: Zstd", want: "storageCompression requires"},
		{name: "compaction and added shards", from: least, to: least + "shards: 2\ncompaction: {enabled: true}"},
		{name: "reversed lags", to: least + "compaction: {enabled: true, minLag: 2h, maxLag: 1h}", want: "at least minLag"},
		{name: "negative lag", to: least + "compaction: {enabled: true, minLag: -1h}", want: "not negative"},
		{name: "no maximum lag", to: least + "compaction: {enabled: true, maxLag: 0s}", want: "positive duration"},
		{name: "lag in days", to: least + "compaction: {enabled: true, maxLag: 1d}", want: "in h, m or s"},
		{name: "no tombstone lifetime", to: least + "compaction: {enabled: true, tombstoneLifetime: 0s}", want: "positive duration"},
		{name: "compact in memory", to: least + "durability: Memory\nretention: {compact: true}", want: "keeps all records"},
		{name: "retention that changes", from: least, to: least + "retention: {maxAge: 1h}"},

		{name: "a ring", to: least + "replayRingMaxBytes: 1Mi"},
		{name: "an empty ring", to: least + "replayRingMaxBytes: 0", want: "replayRingMaxBytes must be greater than 0"},
		{name: "a queue", to: least + "subscriberQueue: {capacity: 10, maxBytes: 1Mi, onFull: CatchUp}"},
		{name: "a queue without bytes", to: least + "subscriberQueue: {maxBytes: 0}", want: "subscriberQueue.maxBytes must be greater than 0"},
		{name: "a queue of nothing", to: least + "subscriberQueue: {capacity: 0}", want: "capacity"},
		{name: "catching up in memory", to: least + "durability: Memory\nsubscriberQueue: {onFull: CatchUp}", want: "CatchUp is not allowed with durability Memory"},

		{name: "groups", from: least, to: least + "groups: [{name: a}, {name: é/b, maxAttempts: 3, backoff: 1ms, maxBackoff: 12h, visibility: 1m30s, ordered: true, start: Latest}]"},
		{name: "groups removed", from: least + "groups: [{name: a}]", to: least},
		{name: "group name with a control character", to: least + `groups: [{name: "a\tb"}]`, want: "groups[0].name"},
		{name: "groups in memory", to: least + "durability: Memory\ngroups: [{name: a}]", want: "groups are not allowed with durability Memory"},
		{name: "no attempts", to: least + "groups: [{name: a, maxAttempts: 0}]", want: "maxAttempts"},
		{name: "zero backoff", to: least + "groups: [{name: a, backoff: 0s}]", want: "backoff must be between 1ms and 12h"},
		{name: "backoff in days", to: least + "groups: [{name: a, backoff: 1d}]", want: "groups[0].backoff"},
		{name: "long maxBackoff", to: least + "groups: [{name: a, maxBackoff: 13h}]", want: "maxBackoff must be between 1ms and 12h"},
		{name: "maxBackoff below backoff", to: least + "groups: [{name: a, backoff: 1m, maxBackoff: 1s}]", want: "maxBackoff must not be less than backoff"},
		{name: "short visibility", to: least + "groups: [{name: a, visibility: 99ms}]", want: "visibility must be between 100ms and 12h"},

		{name: "policies", to: least + "deletionPolicy: Delete\nadoptionPolicy: Adopt\ndriftPolicy: Report"},
		{name: "an unknown policy", to: least + "driftPolicy: Ignore", want: "driftPolicy"},
	}
}
