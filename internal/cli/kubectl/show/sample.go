package show

import (
	"time"

	"felix.dev/felix/internal/text/promtext"
)

// Sample is the metrics of one broker at one time.
type Sample struct {
	At      time.Time
	Values  map[string]float64            // values by metric name
	Streams map[string]map[string]float64 // values by metric name, then by stream
	States  map[string]float64            // number of subscriptions in each state
}

// Metrics that the top command reads.
const (
	metricPublishRecords      = "felix_publish_records_total"
	metricPublishBytes        = "felix_publish_bytes_total"
	metricEgressRecords       = "felix_egress_records_total"
	metricEgressBytes         = "felix_egress_bytes_total"
	metricConnections         = "felix_connections"
	metricSubscriptions       = "felix_subscriptions"
	metricStreamRecords       = "felix_stream_records_total"
	metricStreamSubscriptions = "felix_stream_subscriptions"
	metricStreamLagMax        = "felix_stream_lag_records_max"
	metricStreamDropped       = "felix_subscription_dropped_records_total"
)

// ReadSample parses the Prometheus text format. It skips unknown lines, because other releases may have other metrics.
func ReadSample(text []byte, at time.Time) Sample {
	s := Sample{At: at, Values: map[string]float64{}, Streams: map[string]map[string]float64{}, States: map[string]float64{}}
	series, _ := promtext.Select(text, // a malformed line must not hide the others
		metricPublishRecords, metricPublishBytes, metricEgressRecords, metricEgressBytes, metricConnections,
		metricSubscriptions, metricStreamRecords, metricStreamSubscriptions, metricStreamLagMax, metricStreamDropped)
	for _, m := range series {
		switch m.Name {
		case metricPublishRecords, metricPublishBytes, metricEgressRecords, metricEgressBytes, metricConnections:
			s.Values[m.Name] += m.Value
		case metricSubscriptions:
			s.States[m.Labels["state"]] += m.Value
		case metricStreamRecords, metricStreamSubscriptions, metricStreamLagMax, metricStreamDropped:
			if s.Streams[m.Name] == nil {
				s.Streams[m.Name] = map[string]float64{}
			}
			s.Streams[m.Name][m.Labels["stream"]] += m.Value
		}
	}
	return s
}
