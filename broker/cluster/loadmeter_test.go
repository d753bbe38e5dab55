package cluster

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/placement"
	"felix.dev/felix/internal/testkit"
)

const meterInterval = 5 * time.Second

func TestLoadReportStaysSmall(t *testing.T) {
	for _, tc := range []struct {
		name            string
		bytes, rate     int
		maxEncodedBytes int
	}{{"idle", 100, 0, 200}, {"busy", 1 << 20, 1000, 10_000}} {
		meter, sample := newLoadMeter(meterInterval), Measurement{DiskTotal: 1 << 40, DiskFree: 1 << 39}
		var r *loadReport
		var stored int64
		for round := range 2 {
			sample.Shards, stored = nil, 0
			for i := range 10_000 {
				sample.Shards = append(sample.Shards, ShardSample{
					Incarnation: fmt.Sprintf("%032x", i), Serving: true, Bytes: int64(tc.bytes + i), Published: uint64(round * tc.rate * (10_000 - i)),
				})
				stored += int64(tc.bytes + i)
			}
			r = meter.add(noon.Add(time.Duration(round)*meterInterval), &sample)
		}
		encoded, err := json.Marshal(r)
		testkit.Must(t, err)
		sum := r.Unlisted
		for i := range r.Units {
			sum = sum.plus(r.Units[i].usageReport)
		}
		if len(encoded) > tc.maxEncodedBytes || sum != r.Total || sum.Bytes != stored || len(r.Units)+r.UnlistedShards != 10_000 {
			t.Errorf("%s: %d bytes, %d listed shards, sum %+v, total %+v", tc.name, len(encoded), len(r.Units), sum, r.Total)
		}
	}
}

// While a shard changes brokers, its measured traffic neither drops nor counts the new owner's replay.
func TestTrafficIsContinuousAcrossAMove(t *testing.T) {
	st, _ := catalog.New().Apply(1, catalog.FoundCluster{Cluster: "c", Founder: catalog.Broker{NodeID: "a", Instance: "1", Peer: "a:1"}}, noon)
	st, _ = st.Apply(2, catalog.RegisterBroker{Broker: catalog.Broker{NodeID: "b", Instance: "1", Peer: "b:1"}}, noon)
	meters := map[string]*loadMeter{"a": newLoadMeter(meterInterval), "b": newLoadMeter(meterInterval)}
	for round := range uint64(20) {
		reports := map[string]lastReport{}
		for node, meter := range meters {
			var sample Measurement
			if owns := (round < 8) == (node == "a"); owns {
				sample.Shards = []ShardSample{{Incarnation: "s", Serving: true, Bytes: 1 << 20, Published: 1<<30 + round*5000, Delivered: round * 10_000}}
			}
			reports[node] = lastReport{report: report{Instance: "1", Load: meter.add(noon.Add(time.Duration(round)*meterInterval), &sample)}}
		}
		load := loadOf(st, reports, func(catalog.Broker) bool { return true })
		u := load.Units[placement.Unit{Incarnation: "s"}]
		if round > 0 && (u.In < 999 || u.In > 1000 || u.Out < 1999 || u.Out > 2000) || u.Bytes != 1<<20 {
			t.Errorf("round %d: %+v", round, u)
		}
		if a := load.Brokers["a"]; a.Steady != (round >= steadyIntervals) || round >= 8 && a.Usage != (placement.Usage{}) {
			t.Errorf("round %d: the former owner has %+v", round, a)
		}
	}
	if n := len(meters["a"].units) + len(meters["a"].shards) + len(meters["a"].resting.units); n > 0 {
		t.Errorf("the former owner's meter has %d entries", n)
	}
}

func TestUnreachableBrokersSizeIsUsedOnlyAsALastResort(t *testing.T) {
	st, _ := catalog.New().Apply(1, catalog.FoundCluster{Cluster: "c", Founder: catalog.Broker{NodeID: "a", Instance: "1", Peer: "a:1"}}, noon)
	st, _ = st.Apply(2, catalog.RegisterBroker{Broker: catalog.Broker{NodeID: "b", Instance: "1", Peer: "b:1"}}, noon)
	st, _ = st.Apply(3, catalog.ReportGroup{ID: 1, Term: 1, Leader: "a", Members: []catalog.Member{
		{Node: "a", Instance: "1", Voter: true}, {Node: "b", Instance: "1", Voter: true},
	}}, noon)
	stale := &loadReport{Measured: true, Units: []unitReport{{Group: 1, usageReport: usageReport{Bytes: 1 << 40}}}}
	for want, reachable := range map[int64]*loadReport{0: {Measured: true}, 1 << 40: {}} {
		reports := map[string]lastReport{"a": {report: report{Instance: "1", Load: reachable}}, "b": {report: report{Instance: "1", Load: stale}}}
		load := loadOf(st, reports, func(b catalog.Broker) bool { return b.NodeID == "a" })
		if got := load.Units[placement.Unit{Group: 1}].Bytes; got != want {
			t.Errorf("%d bytes, want %d", got, want)
		}
	}
}

func TestIdleShardsRestWithoutChangingTheReport(t *testing.T) {
	meter, now := newLoadMeter(meterInterval), noon
	measure := func(shards []ShardSample, closed ...placement.Unit) *loadReport {
		now = now.Add(meterInterval)
		return meter.add(now, &Measurement{Partial: true, Shards: shards, Closed: closed})
	}
	shards := make([]ShardSample, 200)
	for i := range shards {
		shards[i] = ShardSample{Incarnation: fmt.Sprintf("%03d", i), Serving: true, Bytes: int64(1<<20 - i), Volatile: i >= 190}
	}
	awake, resting := measure(shards), measure(nil)
	for range 20 {
		resting = measure(nil)
	}
	if len(meter.units) > 0 {
		t.Errorf("measure idle shards: got %d units to visit, want 0", len(meter.units))
	}
	for i := range awake.Units {
		awake.Units[i].Rates = ratesSteady
	}
	awake.Steady = true
	if got, want := fmt.Sprintf("%+v", resting), fmt.Sprintf("%+v", awake); got != want {
		t.Errorf("report of resting shards: got %s, want %s", got, want)
	}

	// A burst counts in full, and is averaged over the idle time too.
	shards[150].Published = 1 << 20
	got := measure(shards[150:151], shards[0].key())
	wantIn := int64((1 << 20) * (1 - decayOver(meterInterval, meterInterval)) / meterInterval.Seconds())
	if wantBytes := awake.Total.Bytes - shards[0].Bytes; got.Total.Bytes != wantBytes || got.Total.In < wantIn || got.Total.In > wantIn*101/100 {
		t.Errorf("report after a burst and a closed shard: got %+v, want %d bytes and about %d in", got.Total, wantBytes, wantIn)
	}
}
