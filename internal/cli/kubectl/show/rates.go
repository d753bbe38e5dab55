package show

import (
	"cmp"
	"maps"
	"slices"

	"felix.dev/felix/broker/admin"
)

// Load is the throughput of brokers and streams, with the slowest subscribers.
type Load struct {
	Brokers []BrokerLoad     `json:"brokers"`
	Streams []StreamLoad     `json:"streams"`
	Slow    []SlowSubscriber `json:"slow,omitempty"`
	Gaps    []Gap            `json:"notShown,omitempty"`
}

// BrokerLoad is the load of one broker. Rates are per second.
type BrokerLoad struct {
	Pod         string  `json:"pod"`
	RecordsIn   float64 `json:"recordsIn"`
	BytesIn     float64 `json:"bytesIn"`
	RecordsOut  float64 `json:"recordsOut"`
	BytesOut    float64 `json:"bytesOut"`
	Clients     int     `json:"clients"`
	Subscribers int     `json:"readers"`
	NotLive     int     `json:"notLive"` // number of subscribers that are behind or blocked
}

// StreamLoad is the load of one stream across all brokers.
type StreamLoad struct {
	Stream      string  `json:"stream"`
	Records     float64 `json:"records"` // records published per second
	Subscribers int     `json:"readers"`
	Lag         uint64  `json:"lag"`     // number of records by which the slowest subscriber is behind
	Dropped     float64 `json:"dropped"` // records dropped per second
}

// SlowSubscriber is a subscription with the pod that serves it.
type SlowSubscriber struct {
	Pod string `json:"pod"`
	admin.Subscription
}

// Loads computes rates from two sets of samples, keyed by pod. A broker that has only one sample, or whose counters were
// reset by a restart, has rates of zero.
func Loads(before, after map[string]Sample) Load {
	var l Load
	byStream := map[string]*StreamLoad{}
	for _, pod := range slices.Sorted(maps.Keys(after)) {
		now, last := after[pod], before[pod]
		l.Brokers = append(l.Brokers, brokerLoad(pod, last, now))
		for _, metric := range []string{metricStreamRecords, metricStreamSubscriptions, metricStreamLagMax, metricStreamDropped} {
			for stream, value := range now.Streams[metric] {
				s := byStream[stream]
				if s == nil {
					s = &StreamLoad{Stream: stream}
					byStream[stream] = s
				}
				switch metric {
				case metricStreamRecords: // every replica of a Quorum stream counts each record, so use the maximum
					s.Records = max(s.Records, rate(last, now, last.Streams[metric][stream], value))
				case metricStreamSubscriptions:
					s.Subscribers += int(value)
				case metricStreamLagMax:
					s.Lag = max(s.Lag, uint64(value))
				case metricStreamDropped:
					s.Dropped += rate(last, now, last.Streams[metric][stream], value)
				}
			}
		}
	}
	for _, s := range byStream {
		l.Streams = append(l.Streams, *s)
	}
	slices.SortFunc(l.Streams, func(a, b StreamLoad) int {
		return cmp.Or(cmp.Compare(b.Records, a.Records), cmp.Compare(b.Subscribers, a.Subscribers), cmp.Compare(a.Stream, b.Stream))
	})
	return l
}

func brokerLoad(pod string, last, now Sample) BrokerLoad {
	per := func(metric string) float64 { return rate(last, now, last.Values[metric], now.Values[metric]) }
	b := BrokerLoad{
		Pod: pod, RecordsIn: per(metricPublishRecords), BytesIn: per(metricPublishBytes), RecordsOut: per(metricEgressRecords),
		BytesOut: per(metricEgressBytes), Clients: int(now.Values[metricConnections]),
		NotLive: int(now.States["behind"] + now.States["blocked"]),
	}
	for _, n := range now.States {
		b.Subscribers += int(n)
	}
	return b
}

// rate returns a counter's increase per second, or 0 if the counter was reset.
func rate(last, now Sample, before, after float64) float64 {
	seconds := now.At.Sub(last.At).Seconds()
	if last.At.IsZero() || seconds <= 0 || after < before {
		return 0
	}
	return (after - before) / seconds
}

// Slowest returns up to limit subscribers, highest lag first. It omits subscribers that have no lag, have dropped no
// records and are not blocked.
func Slowest(all []SlowSubscriber, limit int) []SlowSubscriber {
	slow := slices.DeleteFunc(slices.Clone(all), func(r SlowSubscriber) bool {
		return r.LagRecords == 0 && r.Dropped == 0 && r.State != "blocked"
	})
	slices.SortStableFunc(slow, func(a, b SlowSubscriber) int {
		return cmp.Or(cmp.Compare(b.LagRecords, a.LagRecords), cmp.Compare(b.Dropped, a.Dropped))
	})
	return slow[:min(limit, len(slow))]
}
