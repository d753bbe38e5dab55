package metrics

import (
	"cmp"
	"errors"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"felix.dev/felix/internal/base/iolock"
)

// CollectorConfig limits the series that one scrape exports.
type CollectorConfig struct {
	// MaxSubscriptions limits how many subscriptions get their own series. Those with the highest lag are chosen.
	// Defaults to 20. If it is negative, no subscription gets its own series.
	MaxSubscriptions int
	// MaxStreams limits how many streams get their own series. The others share the label OtherStreams. Defaults to
	// 500. If it is negative, no stream gets its own series.
	MaxStreams int
}

// Validate returns all configuration errors.
func (c CollectorConfig) Validate() error {
	var errs []error
	if c.MaxSubscriptions > 1000 {
		errs = append(errs, errors.New("metrics: per-subscription series are limited to 1000 subscriptions"))
	}
	if c.MaxStreams > 10_000 {
		errs = append(errs, errors.New("metrics: per-stream series are limited to 10000 streams"))
	}
	return errors.Join(errs...)
}

var (
	readyDesc       = newDesc("felix_ready", "1 if the broker is ready to serve.")
	connectionsDesc = newDesc("felix_connections", "Open client connections.")
	streamsOpenDesc = newDesc("felix_streams_open", "Open QUIC streams, in both directions.")
	ingressDesc     = newDesc("felix_ingress_bytes", "Bytes of admitted publishes that are still in flight.")
	sentDesc        = newDesc("felix_egress_bytes_total", "Bytes of records sent to clients of any protocol.")
	sentRecordsDesc = newDesc("felix_egress_records_total", "Records sent to clients of any protocol, counted once per recipient.")
	writesDesc      = newDesc("felix_egress_writes_total", "Writes of records to clients. Bytes per write measures batching.")
	wakeupsDesc     = newDesc("felix_egress_wakeups_total", "Wake-ups of idle subscription feeders after their shard advanced.")
	viewBytesDesc   = newDesc("felix_view_bytes", "Memory of the views that serve subscriptions to the latest record of each key.")
	viewFillsDesc   = newDesc("felix_view_fills_total", "Scans that loaded a view for all of its subscriptions.")
	viewMissesDesc  = newDesc("felix_view_misses_total", "Rounds that read the log because their view lacked records. They can include superseded records.")
	peerExpiryDesc  = newDesc("felix_peer_certificate_expiry_timestamp_seconds",
		"Expiry time of the peer certificate, or of its CA if that is earlier, in seconds since the Unix epoch. Cluster members only.")
	expiryDesc      = newDesc("felix_certificate_expiry_timestamp_seconds", "Expiry time of the client-facing certificate, in seconds since the Unix epoch.")
	clockOffsetDesc = newDesc("felix_clock_offset_seconds", "Host's clock minus the time that the broker uses. 0 while the broker follows that clock.")
	clockDesc       = newDesc("felix_clock_problem", "1 if the broker's clock has this problem: skewed, jumped or disputed.", "problem")
	downtimeDesc    = newDesc("felix_clock_unconfirmed_downtime_seconds", "Apparent downtime that may be a fast clock. Expiry is delayed while it is above 0.")
	problemsDesc    = newDesc("felix_shard_problems", "Shards with a problem that needs attention, by problem.", "problem")
	tailDesc        = newDesc("felix_tail_bytes", "Bytes held by the tail rings of all streams.")
	streamsDesc     = newDesc("felix_streams", "Streams that this broker serves.")
	subsDesc        = newDesc("felix_subscriptions", "Active subscriptions, by state.", "state")
	followerDesc    = newDesc("felix_follower_subscriptions", "Active subscriptions that this broker serves as a follower.")
	subLagDesc      = newDesc("felix_subscription_lag_records", "Subscription lag in records. Exported only for the subscriptions with the highest lag.", "stream", "subscription")
	streamSubsDesc  = newDesc("felix_stream_subscriptions", "Active subscriptions of a stream.", "stream")
	lagSumDesc      = newDesc("felix_stream_lag_records", "Total lag of a stream's subscriptions, in records.", "stream")
	lagMaxDesc      = newDesc("felix_stream_lag_records_max", "Lag of a stream's slowest subscription, in records.", "stream")
	recordsDesc     = newDesc("felix_stream_records_total", "Records committed to a stream.", "stream")
	keylessDesc     = newDesc("felix_stream_keyless_records_total", "Records committed to a stream without a key, which subscriptions by key cannot receive.", "stream")
	droppedDesc     = newDesc("felix_subscription_dropped_records_total", "Records not delivered to a stream's subscriptions because they exceeded their lag limit.", "stream")
	logBytesDesc    = newDesc("felix_log_bytes", "Bytes of a stream's log on disk.", "stream")
	expandedDesc    = newDesc("felix_log_expanded_bytes", "Bytes that a stream's log would have without compression.", "stream")
	uncompactedDesc = newDesc("felix_compaction_pending_bytes", "Bytes of a compacted stream's log that compaction has not reached.", "stream")
	walBytesDesc    = newDesc("felix_wal_bytes", "Bytes of the write-ahead log that have not been released.")
	walCommitsDesc  = newDesc("felix_wal_commits_total", "Group commits to the write-ahead log, each with one data sync.")
	walAppendsDesc  = newDesc("felix_wal_appends_total", "Appends to the write-ahead log by shard logs and Raft groups. Appends per commit measures batching.")
	walPoisonedDesc = newDesc("felix_wal_poisoned", "1 if a write-ahead log write failed and appends are rejected until the broker restarts.")
)

func newDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, labels, nil)
}

// collector reads a Source at each scrape.
type collector struct {
	src     Source
	maxSubs int

	mu         iolock.Mutex // serializes scrapes, and guards the fields below
	labels     *streamLabels
	subscribed subscriptionsByStream // the last subscriptions that a changeSource has reported
}

func newCollector(src Source, cfg CollectorConfig) *collector {
	return &collector{
		src:        src,
		maxSubs:    max(cmp.Or(cfg.MaxSubscriptions, 20), 0),
		labels:     newStreamLabels(max(cmp.Or(cfg.MaxStreams, 500), 0)),
		subscribed: subscriptionsByStream{},
	}
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		readyDesc, connectionsDesc, streamsOpenDesc, ingressDesc, tailDesc, streamsDesc, subsDesc, followerDesc,
		sentDesc, sentRecordsDesc, writesDesc, wakeupsDesc, expiryDesc, peerExpiryDesc, clockOffsetDesc, downtimeDesc, clockDesc, problemsDesc,
		subLagDesc, streamSubsDesc, lagSumDesc, lagMaxDesc, recordsDesc, keylessDesc, droppedDesc, logBytesDesc, expandedDesc, uncompactedDesc,
		viewBytesDesc, viewFillsDesc, viewMissesDesc,
		walBytesDesc, walCommitsDesc, walAppendsDesc, walPoisonedDesc,
	} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (c *collector) Collect(ch chan<- prometheus.Metric) {
	c.mu.Lock()
	defer c.mu.Unlock()

	series := c.readStreams()
	subs := c.readSubscriptions(series)

	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- constMetric(d, prometheus.GaugeValue, v, labels)
	}
	counter := func(d *prometheus.Desc, v uint64, labels ...string) {
		ch <- constMetric(d, prometheus.CounterValue, float64(v), labels)
	}
	st := c.src.State()
	gauge(readyDesc, boolToFloat(st.Ready))
	gauge(connectionsDesc, float64(st.Connections))
	gauge(streamsOpenDesc, float64(st.StreamsOpen))
	gauge(ingressDesc, float64(st.IngressBytes))
	counter(sentDesc, st.Egress.Bytes)
	counter(sentRecordsDesc, st.Egress.Records)
	counter(writesDesc, st.Egress.Writes)
	counter(wakeupsDesc, st.Egress.Wakeups)
	gauge(viewBytesDesc, float64(st.Views.Bytes))
	counter(viewFillsDesc, st.Views.Fills)
	counter(viewMissesDesc, st.Views.Misses)
	if !st.PeerCertificateExpiry.IsZero() {
		gauge(peerExpiryDesc, float64(st.PeerCertificateExpiry.Unix()))
	}
	if !st.CertificateExpiry.IsZero() {
		gauge(expiryDesc, float64(st.CertificateExpiry.Unix()))
	}
	gauge(downtimeDesc, st.ClockDowntime.Seconds())
	gauge(clockOffsetDesc, st.ClockOffset.Seconds())
	for _, problem := range []string{"skewed", "jumped", "disputed"} {
		gauge(clockDesc, boolToFloat(st.ClockProblem == problem), problem)
	}
	gauge(walBytesDesc, float64(st.WAL.Bytes))
	counter(walCommitsDesc, st.WAL.Commits)
	counter(walAppendsDesc, st.WAL.Appends)
	gauge(walPoisonedDesc, boolToFloat(st.WAL.Poisoned))
	for _, p := range Problems() {
		gauge(problemsDesc, float64(c.labels.problems[p]), string(p))
	}
	var tail int64
	for _, s := range series {
		tail += s.tailBytes
	}
	gauge(tailDesc, float64(tail))
	gauge(streamsDesc, float64(len(c.labels.previous)))
	gauge(followerDesc, float64(subs.onFollower))
	for state, n := range subs.states {
		gauge(subsDesc, float64(n), state)
	}
	for _, s := range subs.slowest.subs {
		gauge(subLagDesc, float64(s.LagRecords), s.Stream, strconv.FormatUint(s.ID, 10))
	}
	for label, s := range series {
		gauge(streamSubsDesc, float64(s.subscriptions), label)
		gauge(lagSumDesc, float64(s.lagSum), label)
		gauge(lagMaxDesc, float64(s.lagMax), label)
		gauge(logBytesDesc, float64(s.logBytes), label)
		gauge(expandedDesc, float64(s.expandedBytes), label)
		gauge(uncompactedDesc, float64(s.uncompactedBytes), label)
		counter(recordsDesc, s.records, label)
		counter(keylessDesc, s.keyless, label)
		counter(droppedDesc, s.dropped, label)
	}
}

func boolToFloat(on bool) float64 {
	if on {
		return 1
	}
	return 0
}

// constMetric returns a constant metric. For an invalid label value it returns an invalid metric instead of panicking,
// so that only this series is lost.
func constMetric(d *prometheus.Desc, kind prometheus.ValueType, v float64, labels []string) prometheus.Metric {
	m, err := prometheus.NewConstMetric(d, kind, v, labels...)
	if err != nil {
		return prometheus.NewInvalidMetric(d, err)
	}
	return m
}

// readStreams returns the series of the streams, without their subscriptions.
func (c *collector) readStreams() map[string]*streamSeries {
	if src, ok := c.src.(changeSource); ok {
		src.ChangedStreams(c.updateStream)
	}
	var listed []StreamState
	c.src.Streams(func(s StreamState) bool {
		listed = append(listed, s)
		return true
	})
	return c.labels.scrape(listed)
}

func (c *collector) updateStream(name string, state *StreamState, subscriptions []SubscriptionState) {
	delete(c.subscribed, name)
	if state == nil {
		c.labels.remove(name)
		return
	}
	c.labels.update(state)
	for _, s := range subscriptions {
		c.subscribed.add(s, c.maxSubs)
	}
}

// readSubscriptions adds the subscriptions to the series of their streams, and returns their totals.
func (c *collector) readSubscriptions(series map[string]*streamSeries) *subscriptionSums {
	listed := subscriptionsByStream{}
	c.src.Subscriptions(func(s SubscriptionState) bool {
		listed.add(s, c.maxSubs)
		return true
	})
	total := newSubscriptionSums(c.maxSubs)
	for _, s := range SubscriptionStates() {
		total.states[s] = 0
	}
	for _, byStream := range []subscriptionsByStream{c.subscribed, listed} {
		for name, sums := range byStream {
			total.merge(sums)
			// There is no series if the stream was created or deleted during this scrape.
			if target := cmp.Or(series[name], series[OtherStreams]); target != nil {
				target.subscriptions += sums.count
				target.lagSum += sums.lagSum
				target.lagMax = max(target.lagMax, sums.lagMax)
			}
		}
	}
	return total
}
