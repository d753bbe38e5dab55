package clients

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// wantOnlyCurrent checks that the table has received no other values than these since the last call.
func (p *pageTable) wantOnlyCurrent(want map[string]string) {
	p.site.t.Helper()
	for _, row := range p.shown {
		if key, value, _ := strings.Cut(row, "="); want[key] != value {
			p.site.t.Fatalf("table %q: got the value %s, want only %v", p.query, row, want)
		}
	}
	p.shown = nil
}

func TestHTTPLoadAfterAddedShardsHasOnlyCurrentValues(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Durable", 1)
		want := s.setKeys(30, 1, "a")
		s.growTo(2)
		maps.Copy(want, s.setKeys(25, 1, "b"))
		s.growTo(4)
		maps.Copy(want, s.setKeys(20, 1, "c"))
		for i := 0; i < 30; i += 3 {
			s.deleteKey(fmt.Sprint("k", i))
			delete(want, fmt.Sprint("k", i))
		}
		for cut := 0; cut < 30; cut += 7 { // the load continues in a second response
			table := s.openTable("")
			for range cut {
				table.step()
			}
			table.disconnect()
			table.wantSynced(want, 0)
			table.wantOnlyCurrent(want)
			table.disconnect()
		}
		for i := range 30 {
			table, only := s.openTable(fmt.Sprint("&key=k", i)), maps.Clone(want)
			maps.DeleteFunc(only, func(key, _ string) bool { return key != fmt.Sprint("k", i) })
			table.wantSynced(only, 0)
			table.wantOnlyCurrent(only)
			table.disconnect()
		}
		if s.at == s.core {
			testkit.Eventually(t, "the surveys' memory is released", func() bool {
				return brokertest.Metric(t, s.core, "felix_memory_used_bytes{subscriptions}") == 0
			})
		}
	})
}

func TestHTTPTableResumesAfterAKafkaProducerWroteOtherKeys(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Durable", 4)
		want, table := s.setKeys(40, 1, "a"), s.openTable("")
		table.wantSynced(want, 0)
		table.disconnect()
		for i := range 20 {
			s.produceLike(wire.RoutingMurmur2, 4, fmt.Sprint("kafka/", i), i)
			want[fmt.Sprint("kafka/", i)] = fmt.Sprint(i)
		}
		table.wantSynced(want, 0)
		for round := range 3 {
			table.disconnect()
			table.records = 0
			maps.Copy(want, s.setKeys(2, 1, fmt.Sprint("b", round)))
			if table.wantSynced(want, 0); table.records != 2 {
				t.Errorf("reconnect %d: got %d records, want the 2 changes", round, table.records)
			}
		}
	})
}

// A broker that did not know of the disagreement, or an older release, can have sent a key's older record last.
func TestHTTPTableResetsOnceIfItsRecordsWereNotRanked(t *testing.T) {
	eachHTTPSite(t, func(_ *testing.T, s *httpSite) {
		s.create("Durable", 4)
		want, key := s.setKeys(12, 1, "a"), disputedKey()
		for i := range 12 {
			s.produceLike(wire.RoutingCRC32, 4, fmt.Sprint("kafka/", i), i)
			want[fmt.Sprint("kafka/", i)] = fmt.Sprint(i)
		}
		s.postNumbers(key, 1, 2, 1)
		s.produceLike(wire.RoutingCRC32, 4, key, 2)
		want[key] = "2"
		table := s.openTable("")
		table.wantSynced(want, 0)
		table.disconnect()
		table.id, table.values[key] = table.id[1:], "1"
		table.wantSynced(want, 1)
		table.disconnect()
		table.wantSynced(want, 1)
	})
}

// Three publishers disagree about the shards of ten keys, and the table is cut off at random points.
func TestHTTPTableWithMixedWritersResumesAnywhere(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		random, shards := rand.New(rand.NewPCG(1, 2)), uint32(3)
		s.create("Durable", shards)
		want, n := map[string]string{}, 0
		write := func() {
			key := fmt.Sprint("k", random.IntN(10))
			n++
			want[key] = fmt.Sprint(n)
			switch random.IntN(4) {
			case 0:
				s.produceLike(wire.RoutingCRC32, shards, key, n)
			case 1:
				s.produceLike(wire.RoutingMurmur2, shards, key, n)
			case 2:
				s.postNumbers(key, n, n+1, 1)
			default:
				s.deleteKey(key)
				delete(want, key)
			}
			time.Sleep(time.Millisecond)
		}
		for range 40 {
			write()
		}
		table := s.openTable("")
		for round := range 60 {
			for events := random.IntN(12); events > 0 && !table.synced; events-- {
				table.step()
			}
			if table.wantOnlyCurrent(want); table.synced {
				table.wantSynced(want, 0)
			}
			if table.disconnect(); round == 30 {
				shards = 5
				s.growTo(shards)
			}
			for range random.IntN(5) {
				write()
			}
		}
		table.wantSynced(want, 0)
	})
}

func TestHTTPTableFollowsRetention(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.createExpiring(20 * time.Second)
		quiet := keyVisiting(map[uint32]uint32{2: 1})
		s.postNumbers(quiet, 1, 2, 1)
		s.growTo(2) // the key's only record is in a shard that it has left
		const option = "&follow_retention=true"
		all, one, resumed, plain := s.openTable(option), s.openTable(option+"&key="+quiet), s.openTable(option), s.openTable("")
		for _, table := range []*pageTable{all, one, resumed, plain} {
			table.wantSynced(map[string]string{quiet: "1"}, 0)
		}
		resumed.disconnect()
		time.Sleep(15 * time.Second)
		s.postNumbers("busy", 2, 3, 1)
		want, began := map[string]string{"busy": "2"}, time.Now()
		all.await(want)
		one.await(nil)
		if took := time.Since(began); took > 14*time.Second || all.resets+one.resets > 0 {
			t.Errorf("dropping an expired key: got %v and %d resets, want at most 14s and none", took, all.resets+one.resets)
		}
		resumed.wantSynced(want, 0)
		s.openTable("").wantSynced(want, 0)
		plain.await(map[string]string{quiet: "1", "busy": "2"}) // step rejects an event that was not requested
		for _, query := range []string{"follow_retention=true&format=json", "follow_retention=true&latest_per_key=true"} {
			s.check("GET "+streamURL+"events?"+query, "", 400, "requires latest_per_key=true and format=json")
		}
		s.check("GET "+streamURL+tableQuery+"&follow_retention=1", "", 400, "true or false")
	})
}

func TestTablesFollowRetentionOnEveryBrokerOfACluster(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, durability := range []string{"Quorum", "Durable", "Memory"} {
		t.Run(durability, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				c := newHiddenCluster(t, brokertest.WithHTTP)
				retention := admin.Retention{MaxAge: admin.Duration(time.Minute), MaxBytes: 8 << 20}
				brokertest.CreateStream(t, c.a, admin.StreamSpec{Name: brokertest.Named("s"), Durability: durability, Shards: 2, Retention: retention})
				first := c.AddRelay("first", []*simcluster.Node{c.a}, brokertest.WithHTTP).Start()
				second := c.AddRelay("second", []*simcluster.Node{first}, brokertest.WithHTTP).Start()
				core := &httpSite{t: t, c: c.Cluster, core: c.a, at: c.a}
				want := core.setKeys(4, 1, "a")
				var pages []*pageTable
				var tables []watchedTable
				for _, at := range []*simcluster.Node{c.a, c.b, c.z, second} {
					s := &httpSite{t: t, c: c.Cluster, core: c.a, at: at}
					page := s.openTable("&follow_retention=true")
					page.wantSynced(want, 0)
					pages = append(pages, page)
				}
				for _, at := range []*simcluster.Node{c.a, second} {
					table := core.watchTable(at.Client(), client.TableConfig{FollowRetention: true})
					table.want("k0=a0 k1=a0 k2=a0 k3=a0", "k0=a0 k1=a0 k2=a0 k3=a0")
					tables = append(tables, table)
				}
				time.Sleep(40 * time.Second)
				want = core.setKeys(1, 1, "b")
				for _, page := range pages {
					page.await(want)
					page.wantSynced(want, 0)
				}
				for _, table := range tables {
					table.want("k0=b0", "k0=b0 k1 k2 k3")
				}
				for _, page := range pages {
					page.await(nil)
				}
			})
		})
	}
}

// The removed record's successor waits for the next round.
func TestTablesKeepAKeyWhoseNewValueIsOnItsWay(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Durable", 1)
		s.storeWords("a=1 b=1")
		page := s.openTable("&follow_retention=true&interval=20s")
		page.wantSynced(map[string]string{"a": "1", "b": "1"}, 0)
		table := s.watchTable(s.at.Client(), client.TableConfig{FollowRetention: true, Interval: 20 * time.Second})
		table.want("a=1 b=1", "a=1 b=1")
		s.storeWords("a=2")
		s.trimFirstShard(2)
		for page.values["b"] != "" {
			if page.step(); page.values["a"] == "" {
				t.Fatalf("after the trim: got %v, want a value of a", page.values)
			}
		}
		page.wantSynced(map[string]string{"a": "2"}, 0)
		table.want("a=2", "a=2 b")
	})
}

func TestGoTableFollowsRetention(t *testing.T) {
	eachHTTPSite(t, func(_ *testing.T, s *httpSite) {
		s.createExpiring(20 * time.Second)
		s.storeWords("quiet=1")
		s.growTo(2)
		restricted := s.at.Client(func(cfg *client.Config) { cfg.Token = s.c.Mint("stream.read:key:dev/default/s/quiet") })
		all := s.watchTable(s.at.Client(), client.TableConfig{FollowRetention: true})
		one := s.watchTable(restricted, client.TableConfig{FollowRetention: true, Keys: client.Keys("quiet")})
		plain := s.watchTable(s.at.Client(), client.TableConfig{})
		for _, table := range []watchedTable{all, one, plain} {
			table.want("quiet=1", "quiet=1")
		}
		time.Sleep(15 * time.Second)
		s.storeWords("busy=1")
		all.want("busy=1", "busy=1 quiet")
		one.want("", "quiet")
		plain.want("busy=1 quiet=1", "busy=1")
	})
}

func TestGoTableShowsNoReplacedValueWhileItCatchesUp(t *testing.T) {
	t.Parallel()
	withoutStream(t, func(t *testing.T, s *httpSite) {
		s.create("Durable", 1)
		moved := keyVisiting(map[uint32]uint32{2: 1})
		s.storeWords("x=1")
		reader := s.c.Net.Host("reader")
		table := s.watchTable(s.core.Client(func(cfg *client.Config) { cfg.Network = reader }), client.TableConfig{})
		table.want("x=1", "x=1")
		s.c.Net.Isolate("reader")
		table.wantStale("x=1")
		s.storeWords("x=2 " + moved + "=1")
		s.growTo(2)
		s.storeWords(moved)
		s.c.Net.Rejoin("reader")
		table.want("x=2", "x=2")
		s.watchTable(s.core.Client(), client.TableConfig{}).want("x=2", "x=2")
	})
}

func TestAddingShardsToACompactedStreamWarnsOfKafkaConsumers(t *testing.T) {
	t.Parallel()
	withoutStream(t, func(t *testing.T, s *httpSite) {
		for name, compacted := range map[string]bool{"values": true, "events": false} {
			brokertest.CreateStream(t, s.core, admin.StreamSpec{Name: brokertest.Named(name), Durability: "Durable", Compaction: admin.Compaction{Enabled: compacted}})
			st, err := s.core.Admin().UpdateStream(t.Context(), brokertest.Named(name), admin.StreamChange{Shards: new(uint32(4))})
			testkit.Must(t, err)
			if warns := slices.ContainsFunc(st.Warnings, func(w string) bool { return strings.Contains(w, "Kafka consumer") }); warns != compacted {
				t.Errorf("adding shards to %s: got %q, want a warning about Kafka consumers: %t", name, st.Warnings, compacted)
			}
		}
	})
}
