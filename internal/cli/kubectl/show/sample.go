package show

import (
	"bytes"
	"strconv"
	"strings"
	"time"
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
	for line := range bytes.Lines(text) {
		name, labels, value, ok := parseMetricLine(string(line))
		if !ok {
			continue
		}
		switch name {
		case metricPublishRecords, metricPublishBytes, metricEgressRecords, metricEgressBytes, metricConnections:
			s.Values[name] += value
		case metricSubscriptions:
			s.States[labels["state"]] += value
		case metricStreamRecords, metricStreamSubscriptions, metricStreamLagMax, metricStreamDropped:
			if s.Streams[name] == nil {
				s.Streams[name] = map[string]float64{}
			}
			s.Streams[name][labels["stream"]] += value
		}
	}
	return s
}

// parseMetricLine parses a line of the form NAME{LABEL="VALUE",...} NUMBER.
func parseMetricLine(line string) (name string, labels map[string]string, value float64, ok bool) {
	line = strings.TrimSpace(line)
	if line == "" || line[0] == '#' {
		return "", nil, 0, false
	}
	end := strings.IndexAny(line, "{ ")
	if end < 0 {
		return "", nil, 0, false
	}
	name, rest := line[:end], line[end:]
	if rest[0] == '{' {
		if labels, rest, ok = parseLabels(rest[1:]); !ok {
			return "", nil, 0, false
		}
	}
	number, _, _ := strings.Cut(strings.TrimSpace(rest), " ") // drop the optional timestamp after the value
	value, err := strconv.ParseFloat(number, 64)
	return name, labels, value, err == nil
}

func parseLabels(text string) (labels map[string]string, rest string, ok bool) {
	labels = map[string]string{}
	for {
		text = strings.TrimLeft(text, ", ")
		if after, done := strings.CutPrefix(text, "}"); done {
			return labels, after, true
		}
		key, after, found := strings.Cut(text, "=")
		if !found {
			return nil, "", false
		}
		quoted, err := strconv.QuotedPrefix(after)
		if err != nil {
			return nil, "", false
		}
		if labels[key], err = strconv.Unquote(quoted); err != nil {
			return nil, "", false
		}
		text = after[len(quoted):]
	}
}
