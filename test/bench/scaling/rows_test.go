//go:build scaling

package scaling

import (
	"context"
	"time"
)

// The targets for the ratio of an operation's costs.
const (
	sameResult   = 1.5 // the result does not grow with the size
	largerResult = 12
	idleTarget   = 2
)

// setting is what exists beside an operation. Its rows share the brokers.
type setting struct {
	name    string // of the things that size counts
	size    int    // the smaller size
	brokers int
	// grow brings the setting to e.size. It is called for the smaller size first.
	grow func(e *env)
}

var (
	streams    = &setting{name: "streams", size: 1000, brokers: 3, grow: createIdleStreams}
	keys       = &setting{name: "keys", size: 100_000, brokers: 1, grow: publishInterleavedKeys}
	workers    = &setting{name: "workers", size: 100, brokers: 1, grow: createQueue}
	retries    = &setting{name: "retries", size: 10_000, brokers: 1, grow: createQueue}
	partitions = &setting{name: "partitions", size: 500, brokers: 1, grow: createTopics}
)

// operation is one repetition of a row.
type operation func(ctx context.Context) error

type row struct {
	name    string
	setting *setting
	target  float64
	prepare func(e *env) operation

	// The measurement has defaultRounds of defaultRoundTime, unless these are set.
	rounds    int
	roundTime time.Duration
	limit     int // the most repetitions in a round or the warm-up, or 0 for no limit
}

// rows run in this order within a setting.
var rows = []row{
	{name: "idle second", setting: streams, target: idleTarget, prepare: idleSecond, rounds: 1, roundTime: time.Minute},
	{name: "readiness", setting: streams, target: sameResult, prepare: get("/readyz")},
	{name: "problems", setting: streams, target: sameResult, prepare: get("/v1/problems")},
	{name: "cluster status", setting: streams, target: sameResult, prepare: get("/v1/cluster")},
	{name: "rebalance plan", setting: streams, target: sameResult, prepare: planRebalance},
	{name: "describe a stream", setting: streams, target: sameResult, prepare: describeStream},
	{name: "list 100 streams", setting: streams, target: sameResult, prepare: get("/v1/streams?limit=100")},
	{name: "list all streams", setting: streams, target: largerResult, prepare: listStreams, roundTime: 2 * time.Second},
	{name: "list subscriptions", setting: streams, target: sameResult, prepare: get("/v1/subscriptions?scope=cluster")},
	{name: "list consumer groups", setting: streams, target: sameResult, prepare: get("/v1/consumer-groups")},
	{name: "metrics scrape", setting: streams, target: sameResult, prepare: get("/metrics")},
	{name: "create and delete a stream", setting: streams, target: sameResult, prepare: createAndDeleteStream},

	{name: "value read", setting: keys, target: sameResult, prepare: readValue},
	// The smaller size has 100 tables. Loading one again could use a view that the broker still has in memory.
	{name: "table load", setting: keys, target: sameResult, prepare: loadTable, limit: 16},

	{name: "job with waiting workers", setting: workers, target: sameResult, prepare: jobWithWaitingWorkers},
	{name: "job beside waiting retries", setting: retries, target: sameResult, prepare: jobBesideRetries},
	{name: "Kafka record", setting: partitions, target: sameResult, prepare: consumeKafkaRecord},
}
