package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"reflect"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/kafkatest"
	"felix.dev/felix/internal/testkit/simcluster"
)

const (
	kafkaTopic      = "topic"
	kafkaPartitions = 2
	kafkaGroup      = "billing"
	kafkaSession    = 6 * time.Second
	// kafkaTimeout limits a request, including a join that waits for a crashed member.
	kafkaTimeout = kafkaSession + 4*time.Second
)

// kafkaClients are an idempotent producer and a fetcher for each partition of a topic, and a consumer group.
type kafkaClients struct {
	r    *run
	rand *rand.Rand

	mu         sync.Mutex
	addrs      []string // of the relay and the brokers that have not been removed
	partitions [kafkaPartitions]struct {
		acked    []int64 // offsets by record number
		fetched  []kafkatest.Record
		consumed map[int64]bool // offsets that a member of the group has received
	}
	crashes bool // whether members still crash
}

// drawKafka returns nil in two thirds of the runs. It changes no other draw.
func drawKafka(r *run, seed uint64) *kafkaClients {
	k := &kafkaClients{r: r, rand: rand.New(rand.NewPCG(seed, 7)), crashes: true}
	if k.rand.IntN(3) != 0 {
		return nil
	}
	return k
}

func (k *kafkaClients) configure(cfg *broker.Config) {
	if k != nil {
		simcluster.WithKafka(cfg)
		cfg.Kafka.FollowerFetching = k.r.c.Zones > 0
		cfg.Kafka.FetchCompression = "always" // the test client does not name its software
	}
}

// kafkaRecord returns record n of a partition. Every third value is null.
func kafkaRecord(n int) kafkatest.Record {
	record := kafkatest.Record{Key: strconv.AppendInt(nil, int64(n), 10), TimeMillis: 1_700_000_000_000 - int64(n)}
	if n%3 != 0 {
		record.Value = fmt.Append(nil, "value ", n)
	}
	return record
}

func (k *kafkaClients) start(durable bool) {
	if k == nil {
		return
	}
	r := k.r
	r.drawFrom(k.rand, func() {
		spec := admin.StreamSpec{Name: adminName(kafkaTopic), Shards: kafkaPartitions, Durability: "Quorum"}
		if durable && r.oneIn(3) {
			spec.Durability = "Durable"
		}
		testkit.Must(r.t, r.administer("create a "+spec.Durability+" topic for Kafka clients", func(ctx context.Context, a *admin.Client) error {
			_, _, err := a.CreateStream(ctx, spec, "")
			return err
		}))
		k.step()
		for i := range k.partitions {
			k.partitions[i].consumed = map[int64]bool{}
			k.startProducer(kafkatest.Partition{Topic: kafkaTopic, Index: int32(i)})
			k.startFetcher(kafkatest.Partition{Topic: kafkaTopic, Index: int32(i)})
		}
		for range 2 {
			k.startMember()
		}
		r.load.checks = append(r.load.checks, k.check)
	})
}

// step gives the clients the current addresses.
func (k *kafkaClients) step() {
	if k == nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.addrs = nil
	for _, n := range k.r.c.Nodes() {
		if n.Config.Relay != nil || slices.Contains(k.r.brokers, n) {
			k.addrs = append(k.addrs, n.Config.Kafka.Listen)
		}
	}
}

// repeat calls f with a client until the tasks stop. After an error, and sometimes without one, the client connects to a
// random node.
func (k *kafkaClients) repeat(tasks *tasks, name string, f func(context.Context, *kafkatest.Client, *rand.Rand) error) {
	rng := k.r.fork()
	c := &kafkatest.Client{User: simcluster.Tenant, Token: k.r.c.Token, Rack: k.r.c.NextZone(), Dial: func(ctx context.Context) (net.Conn, error) {
		k.mu.Lock()
		addr := k.addrs[rng.IntN(len(k.addrs))]
		k.mu.Unlock()
		return k.r.c.Net.Host(simcluster.ClientHost).DialContext(ctx, "tcp", addr)
	}}
	k.r.t.Cleanup(func() {
		tasks.stop()
		c.Close()
	})
	tasks.repeat(rng, 2*time.Second, func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, kafkaTimeout)
		defer cancel()
		err := f(ctx, c, rng)
		if err != nil || rng.IntN(20) == 0 {
			c.Close()
		}
		if err != nil && !kafkatest.Retriable(err) && !k.r.t.Failed() {
			k.r.t.Errorf("%s Kafka %s: %v", time.Now().UTC().Format("15:04:05.000"), name, err)
		}
	})
}

// startProducer pipelines up to three batches, and repeats each until it is acknowledged.
func (k *kafkaClients) startProducer(p kafkatest.Partition) {
	var pending []kafkatest.Batch
	next := 0
	k.repeat(&k.r.load.writers, fmt.Sprint("producer of partition ", p.Index), func(ctx context.Context, c *kafkatest.Client, rng *rand.Rand) error {
		for want := 1 + rng.IntN(3); len(pending) < want; {
			b := kafkatest.Batch{Producer: 7, Sequence: int32(next)}
			for range 1 + rng.IntN(3) {
				b.Records, next = append(b.Records, kafkaRecord(next)), next+1
			}
			pending = append(pending, b)
		}
		offsets, err := c.Produce(ctx, p, pending...)
		if rng.IntN(8) == 0 { // ignore some acknowledgements, and so repeat batches that are stored
			offsets = offsets[:len(offsets)/2]
		}
		k.mu.Lock()
		defer k.mu.Unlock()
		state := &k.partitions[p.Index]
		for i, first := range offsets {
			for j := range pending[i].Records {
				state.acked = append(state.acked, first+int64(j))
			}
		}
		pending = pending[len(offsets):]
		return err
	})
}

// startFetcher must receive the producer's records in order, each once and unchanged.
func (k *kafkaClients) startFetcher(p kafkatest.Partition) {
	var next int64
	k.repeat(&k.r.load.readers, fmt.Sprint("fetcher of partition ", p.Index), func(ctx context.Context, c *kafkatest.Client, _ *rand.Rand) error {
		records, _, err := c.Fetch(ctx, p, next, time.Second)
		k.mu.Lock()
		defer k.mu.Unlock()
		state := &k.partitions[p.Index]
		for _, got := range records {
			want := kafkaRecord(len(state.fetched))
			if want.Offset = got.Offset; !reflect.DeepEqual(got, want) {
				return fmt.Errorf("got record %s as %+v, want record %s as %+v", got.Key, got, want.Key, want)
			}
			state.fetched, next = append(state.fetched, got), got.Offset+1
		}
		return err
	})
}

// startMember runs a member of the group that sometimes crashes, and then joins with a new ID.
func (k *kafkaClients) startMember() {
	m := &kafkatest.Member{Group: kafkaGroup}
	var assigned []kafkatest.Partition
	var positions map[kafkatest.Partition]int64 // nil until the member has joined
	poll := func(ctx context.Context) (err error) {
		if positions == nil {
			if assigned, err = m.Join(ctx, kafkaTopic, kafkaPartitions, kafkaSession); err != nil {
				return err
			}
			positions = map[kafkatest.Partition]int64{}
		}
		err = m.Heartbeat(ctx)
		for i := 0; err == nil && i < len(assigned); i++ {
			err = k.consume(ctx, m, assigned[i], positions)
		}
		return err
	}
	k.repeat(&k.r.load.readers, "group member", func(ctx context.Context, c *kafkatest.Client, rng *rand.Rand) error {
		k.mu.Lock()
		if m.Client = c; k.crashes && rng.IntN(30) == 0 {
			m.ID, positions = "", nil
		}
		k.mu.Unlock()
		err := poll(ctx)
		if errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.IllegalGeneration) || errors.Is(err, kerr.RebalanceInProgress) {
			positions = nil
			return nil
		}
		return err
	})
}

// consume fetches once and commits. It starts at the group's offset if the member has no position yet.
func (k *kafkaClients) consume(ctx context.Context, m *kafkatest.Member, p kafkatest.Partition, positions map[kafkatest.Partition]int64) error {
	if _, ok := positions[p]; !ok {
		committed, err := m.Committed(ctx, p)
		if err != nil {
			return err
		}
		positions[p] = max(committed, 0)
	}
	records, _, err := m.Fetch(ctx, p, positions[p], 0)
	if err != nil {
		return err
	}
	k.mu.Lock()
	for _, record := range records {
		k.partitions[p.Index].consumed[record.Offset], positions[p] = true, record.Offset+1
	}
	k.mu.Unlock()
	return m.Commit(ctx, p, positions[p])
}

func (k *kafkaClients) check() {
	r := k.r
	k.step()
	k.mu.Lock()
	k.crashes = false
	k.mu.Unlock()
	r.drawFrom(k.rand, func() {
		for i := range k.partitions {
			var stored int
			r.within(syncLimit, fmt.Sprint("Kafka clients receive all of partition ", i), func(ctx context.Context) error {
				events, err := r.load.readOn(ctx, kafkaTopic, uint32(i), nil)
				if stored = len(events); err != nil {
					return err
				}
				return k.compare(i, stored)
			})
			r.logf("partition %d of the Kafka topic has %d records", i, stored)
		}
		r.within(syncLimit, "the lag of the Kafka group reaches zero", func(context.Context) error {
			return r.administer("", func(ctx context.Context, a *admin.Client) error {
				list, err := a.ConsumerGroups(ctx, admin.ConsumerGroupQuery{Group: admin.KafkaGroupPrefix + kafkaGroup})
				if err == nil && (len(list.Groups) != 1 || len(list.Groups[0].Shards) != kafkaPartitions || list.Lag != 0) {
					err = fmt.Errorf("got %+v", list)
				}
				return err
			})
		})
	})
}

// compare returns an error unless the fetcher and the group have received a partition's stored records, and those
// include the acknowledged records at their offsets.
func (k *kafkaClients) compare(partition, stored int) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	state := &k.partitions[partition]
	if len(state.fetched) != stored || stored < len(state.acked) {
		return fmt.Errorf("%d records are stored, %d were acknowledged and %d fetched", stored, len(state.acked), len(state.fetched))
	}
	for n, record := range state.fetched {
		if n < len(state.acked) && state.acked[n] != record.Offset {
			return fmt.Errorf("record %d was acknowledged at offset %d and fetched at %d", n, state.acked[n], record.Offset)
		}
		if !state.consumed[record.Offset] {
			return fmt.Errorf("the group missed offset %d", record.Offset)
		}
	}
	return nil
}
