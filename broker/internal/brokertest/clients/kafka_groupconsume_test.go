//go:build synctests

// The tag makes franz-go use locks that let simulated time advance. Its commit loop otherwise waits for a sync.RWMutex
// that a joining member holds, which stops the clock.

package clients

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// orderShards is the number of shards of the topic "orders".
const orderShards = 4

// startGroupConsumer stores the value of each record of the topic "orders" in seen, until the returned function is called.
func (f *kafkaFixture) startGroupConsumer(seen *sync.Map, opts ...kgo.Opt) (stop func()) {
	cl := f.client(append(opts, kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.AutoCommitInterval(time.Second), kgo.SessionTimeout(10*time.Second))...)
	ctx, cancel := context.WithCancel(f.t.Context())
	var polling sync.WaitGroup
	polling.Go(func() {
		for ctx.Err() == nil {
			cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) { seen.Store(string(r.Value), true) })
		}
	})
	return sync.OnceFunc(func() {
		cancel()
		polling.Wait()
		cl.Close()
	})
}

// awaitNoLag waits until the group "billing" has committed the end of every shard.
func (f *kafkaFixture) awaitNoLag() {
	f.t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(time.Second) {
		list, err := f.Node("n1").Admin().ConsumerGroups(f.t.Context(), admin.ConsumerGroupQuery{Group: "kafka:billing"})
		if err == nil && len(list.Groups) == 1 && len(list.Groups[0].Shards) == orderShards && list.Lag == 0 {
			return
		}
		if time.Now().After(deadline) {
			f.t.Fatalf("the group still lags: %+v, %v", list, err)
		}
	}
}

func TestFranzGroupMissesNoRecordAcrossRebalancesAndLeaderKills(t *testing.T) {
	for name, options := range map[string]func(member int) []kgo.Opt{
		"cooperative": func(int) []kgo.Opt { return nil },
		"static and eager": func(member int) []kgo.Opt {
			return []kgo.Opt{kgo.Balancers(kgo.RangeBalancer()), kgo.InstanceID(fmt.Sprint("pod-", member%2))}
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
				const perRound = 40
				f.createStream("orders", orderShards)
				var seen sync.Map
				producer, produced := f.client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0)), 0
				produce := func() { // returns with records in flight
					for range perRound {
						time.Sleep(300 * time.Microsecond)
						record := &kgo.Record{Topic: "orders", Partition: int32(produced % orderShards), Value: []byte(strconv.Itoa(produced))}
						producer.Produce(t.Context(), record, func(r *kgo.Record, err error) {
							if err != nil {
								t.Errorf("record %s: %v", r.Value, err)
							}
						})
						produced++
					}
				}
				stops := []func(){f.startGroupConsumer(&seen, options(0)...), f.startGroupConsumer(&seen, options(1)...)}
				defer func() {
					for _, stop := range stops {
						stop()
					}
				}()
				for i, shard := range []int{-1, 0, 1, -1} {
					produce()
					time.Sleep(5 * time.Second)
					leader := f.leaderOf(shard)
					produce()
					leader.Kill()
					produce()
					stops[i]()
					stops = append(stops, f.startGroupConsumer(&seen, options(i+2)...))
					testkit.Must(t, producer.Flush(t.Context()))
					leader.Start()
					f.AwaitInSync()
				}
				f.awaitNoLag()
				for i := range produced {
					if _, ok := seen.Load(strconv.Itoa(i)); !ok {
						t.Errorf("record %d was not delivered", i)
					}
				}
				c := f.Dial(f.Members())
				for shard := range orderShards {
					stored, _, err := c.Read(t.Context(), client.Stream{Namespace: "default", Name: "orders"}, client.ReadConfig{Shard: uint32(shard)})
					testkit.Must(t, err)
					equal(t, "number of stored records", len(stored), produced/orderShards)
					for i, e := range stored {
						equal(t, "stored record", string(e.Payload), strconv.Itoa(i*orderShards+shard))
					}
				}
			})
		})
	}
}

// Each connection reaches another broker, so members' requests arrive at brokers that neither coordinate nor lead.
func TestFranzGroupWorksThroughOneSharedAddress(t *testing.T) {
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", orderShards)
		brokers := f.Members()
		var dials atomic.Int64
		balanced := kgo.Dialer(func(ctx context.Context, protocol, _ string) (net.Conn, error) {
			return f.dialTLS(ctx, protocol, brokers[int(dials.Add(1))%len(brokers)].Config.Kafka.Listen)
		})
		var seen sync.Map
		producer, produced := f.client(balanced, kgo.RecordPartitioner(kgo.ManualPartitioner())), 0
		produce := func() {
			for shard := range int32(orderShards) {
				testkit.Must(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Partition: shard, Value: []byte(strconv.Itoa(produced))}).FirstErr())
				produced++
			}
			f.awaitNoLag()
		}
		defer f.startGroupConsumer(&seen, balanced)()
		stopSecond := f.startGroupConsumer(&seen, balanced)
		defer stopSecond()
		produce()
		for _, n := range brokers {
			m := f.groupMember(n.Name, f.Token)
			equal(t, n.Name+": listed groups", len(m.list()), 1)
			equal(t, n.Name+": members", len(m.describe().Members), 2)
		}
		coordinator := f.leaderOf(-1)
		coordinator.Kill()
		coordinator.Start()
		f.AwaitInSync()
		produce()
		stopSecond()
		produce()
		for i := range produced {
			if _, ok := seen.Load(strconv.Itoa(i)); !ok {
				t.Errorf("record %d was not delivered", i)
			}
		}
	}, behindLoadBalancer)
}
