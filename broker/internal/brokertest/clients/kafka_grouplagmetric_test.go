package clients

import (
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

var lagSeries = regexp.MustCompile(`(?m)^felix_consumer_group_lag_records\{group="([^"]+)".*\} (\d+)$`)

// scrapedLag sums the lag metric of the running brokers by group.
func (f *kafkaFixture) scrapedLag() map[string]uint64 {
	lags := make(map[string]uint64)
	for _, n := range f.Nodes() {
		if !n.Running() {
			continue
		}
		for _, m := range lagSeries.FindAllStringSubmatch(f.request(http.MethodGet, n.Admin().BaseURL+"/metrics", ""), -1) {
			lag, err := strconv.ParseUint(m[2], 10, 64)
			testkit.Must(f.t, err)
			lags[m[1]] += lag
		}
	}
	return lags
}

func TestLagCoversShardsWithoutConsumer(t *testing.T) {
	for _, tt := range []struct {
		brokers    int
		durability string
	}{{1, "Durable"}, {3, "Durable"}, {3, "Quorum"}} {
		t.Run(fmt.Sprint(tt.durability, tt.brokers), func(t *testing.T) {
			simulateKafka(t, tt.brokers, func(t *testing.T, f *kafkaFixture) {
				var records uint64
				ctx, api, orders := t.Context(), f.Node("n1").Admin(), client.Stream{Namespace: "default", Name: "orders"}
				f.createStream("orders", 1, func(s *admin.StreamSpec) { s.Durability = tt.durability })
				_, err := api.ApplyGroup(ctx, topicName("orders"), "g", admin.GroupConfig{})
				testkit.Must(t, err)
				_, err = api.UpdateStream(ctx, topicName("orders"), admin.StreamChange{Shards: new(uint32(4))})
				testkit.Must(t, err)
				wantCode(t, f.groupMember("n1", f.Token).commit("orders", 2, 0, ""), nil)
				publish := func() {
					c := f.Node("n1").Client()
					for key := range 20 {
						_, err := c.Publish(ctx, orders, client.Message{Key: fmt.Append(nil, key)})
						testkit.Must(t, err)
						records++
					}
				}
				publish()
				check := func(when string) {
					t.Helper()
					want := map[string]uint64{"g": records, "kafka:billing": records}
					equal(t, "lag metric "+when, f.scrapedLag(), want)
					equal(t, "listed lag "+when, f.lagByGroup(), want)
					described, g := uint64(0), f.Node("n1").Client().Group(orders, "g")
					for shard := range uint32(4) {
						info, err := g.Describe(ctx, shard)
						testkit.Must(t, err)
						described += info.Lag
					}
					equal(t, "described lag "+when, described, records)
				}
				check("after adding shards")

				leader, remaining := f.Node("n1"), uint64(0)
				if tt.brokers > 1 {
					leader = f.leaderOf(0)
					list, err := api.ConsumerGroups(ctx, admin.ConsumerGroupQuery{Group: "g"})
					testkit.Must(t, err)
					for _, k := range list.Groups[0].Shards {
						if k.Broker != leader.Name {
							remaining += k.Lag
						}
					}
				}
				leader.Kill()
				if got := f.scrapedLag()["g"]; got < remaining {
					t.Errorf("lag metric while the only shard with the group is down: got %d, want at least %d", got, remaining)
				}
				leader.Start()
				if tt.brokers > 1 {
					f.AwaitInSync()
				}
				time.Sleep(5 * time.Second)
				check("after a restart")
				publish()
				check("after publishing to the new leaders")

				_, err = f.Node("n1").Client().Group(orders, "g").Delete(ctx, 0)
				testkit.Must(t, err)
				equal(t, "lag metric after deleting the group", f.scrapedLag(), map[string]uint64{"kafka:billing": records})
			})
		})
	}
}
