package clients

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func (c *rawConn) sendWithTimeout(batch []byte, timeout time.Duration) {
	c.t.Helper()
	req := produceRequest("orders", batch)
	req.TimeoutMillis = int32(timeout.Milliseconds())
	c.send(req)
}

func (c *rawConn) receiveProduced() kmsg.ProduceResponseTopicPartition {
	c.t.Helper()
	return receive[*kmsg.ProduceResponse](c, produceRequest("orders", nil)).Topics[0].Partitions[0]
}

// storedValues returns the values of the first partition of "orders".
func (c *rawConn) storedValues() string {
	c.t.Helper()
	return valuesOf(c.t, c.fetch("orders", c.listOffset("orders", -2).Offset))
}

// silenceFollowers lets the followers of "orders" receive their leader's entries, but not acknowledge them or vote.
func (f *kafkaFixture) silenceFollowers(leader *simcluster.Node) {
	for _, from := range f.Members() {
		for _, to := range f.Members() {
			if from != leader && from != to {
				f.Net.CutOneWay(from.Name, to.Name)
			}
		}
	}
}

// forEachSite runs a test through the leader of the topic "orders", through a follower and through a relay.
func forEachSite(t *testing.T, test func(t *testing.T, f *kafkaFixture, leader *simcluster.Node, site string)) {
	t.Helper()
	t.Parallel()
	for _, role := range []string{"leader", "follower", "relay"} {
		t.Run(role, func(t *testing.T) {
			simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
				f.createStream("orders", 1)
				leader := f.leaderOf(0)
				site := leader
				for _, n := range f.Members() {
					if role == "follower" && n != leader {
						site = n
					}
				}
				if role == "relay" {
					site = f.AddRelay("r1", []*simcluster.Node{leader}, withKafka).Start()
				}
				test(t, f, leader, site.Name)
			})
		})
	}
}

func TestProduceWaitsForTheOutcomeUpToItsTimeout(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	forEachSite(t, func(t *testing.T, f *kafkaFixture, _ *simcluster.Node, site string) {
		c := f.login(site, f.Token)
		var want []string
		for _, idempotent := range []bool{false, true} {
			send := func(sequence int32) {
				value := fmt.Sprint(idempotent, "-", sequence)
				batch := one(value)
				if want = append(want, value); idempotent {
					batch = one(value, sequenced(0, sequence))
				}
				c.sendWithTimeout(batch, 30*time.Second)
			}
			send(0)
			wantCode(t, c.receiveProduced().ErrorCode, nil)
			f.silenceFollowers(f.leaderOf(0))
			for i, pause := range []time.Duration{200 * time.Millisecond, 2400 * time.Millisecond, 10 * time.Second} {
				send(int32(i + 1))
				time.Sleep(pause)
			}
			f.Net.HealAll()
			for i := range 3 {
				result := c.receiveProduced()
				wantCode(t, result.ErrorCode, nil)
				f.AwaitInSync()
				// A fed shard may still be waiting to resubscribe after the outage.
				poll := fetchRequest("orders", result.BaseOffset, 10*time.Second)
				fetched := call[*kmsg.FetchResponse](f.login(site, f.Token), poll).Topics[0].Partitions[0]
				wantCode(t, fetched.ErrorCode, nil)
				parsed, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: result.BaseOffset}, &fetched, kgo.DefaultDecompressor(), nil)
				if len(parsed.Records) == 0 {
					t.Fatalf("fetch at the acknowledged offset %d: got no records, want some", result.BaseOffset)
				}
				equal(t, "value at the acknowledged offset", string(parsed.Records[0].Value), want[len(want)-3+i])
			}
		}
		equal(t, "stored values", c.storedValues(), strings.Join(want, " "))
	})
}

func TestNoErrorRaisesTheEpochWhileABatchIsUnconfirmed(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	forEachSite(t, func(t *testing.T, f *kafkaFixture, leader *simcluster.Node, site string) {
		batch := func(sequence int32) []byte { return one(fmt.Sprint(sequence), sequenced(0, sequence)) }
		invalid := one("x", sequenced(0, 4), func(b *kmsg.RecordBatch) { b.Attributes = 1 })
		c := f.login(site, f.Token)
		c.produce("orders", batch(0), nil)
		f.silenceFollowers(leader)
		c.sendWithTimeout(batch(1), 5*time.Second)
		wantCode(t, c.receiveProduced().ErrorCode, kerr.RequestTimedOut)
		c.produce("orders", batch(2), kerr.NotLeaderForPartition)
		f.Net.HealAll()
		time.Sleep(15 * time.Second)

		c.produce("orders", batch(3), kerr.NotEnoughReplicas)
		c.produce("orders", invalid, kerr.NotEnoughReplicas)
		for _, n := range f.Nodes() {
			f.login(n.Name, f.Token).produce("orders", batch(3), kerr.NotEnoughReplicas)
		}
		for sequence := range int32(3) {
			c.produce("orders", batch(sequence+1), nil)
		}
		c.produce("orders", invalid, kerr.InvalidRecord)
		equal(t, "stored values", c.storedValues(), "0 1 2 3")
	})
}

func TestGapOnANewConnectionIsReportedWhenTheBatchIsResent(t *testing.T) {
	simulateKafka(t, 1, func(_ *testing.T, f *kafkaFixture) {
		f.createStream("orders", 1)
		f.login("n1", f.Token).produce("orders", one("a", sequenced(0, 0)), nil)
		c := f.login("n1", f.Token)
		c.produce("orders", one("c", sequenced(0, 2)), kerr.NotEnoughReplicas)
		c.produce("orders", one("c", sequenced(0, 2)), kerr.OutOfOrderSequenceNumber)
	})
}

func TestJavaBatchCannotOvertakeAFirstBatchOnAnotherConnection(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 1)
		f.createStream("forgotten", 1)
		c := f.login("n1", f.Token)
		call[*kmsg.ApiVersionsResponse](c, &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "apache-kafka-java", ClientSoftwareVersion: "4.4.0"})
		c.produce("orders", one("b", sequenced(0, 1)), kerr.NotEnoughReplicas)
		c.produce("orders", one("a", sequenced(0, 0)), nil)
		c.produce("orders", one("b", sequenced(0, 1)), nil)
		equal(t, "stored values", c.storedValues(), "a b")

		c.produce("forgotten", one("a", sequenced(0, 9)), kerr.NotEnoughReplicas)
		c.produce("forgotten", one("a", sequenced(0, 9)), nil)
	})
}
