package show

import (
	"fmt"
	"io"

	"felix.dev/felix/internal/text/term"
)

const maxTopStreams = 20

// Top prints the load by broker, the busiest streams and the slow subscribers.
func Top(w io.Writer, l Load) {
	t := term.NewKubectlTable("POD", "IN/S", "BYTES IN/S", "OUT/S", "BYTES OUT/S", "CLIENTS", "SUBSCRIBERS", "LAGGING")
	for _, b := range l.Brokers {
		t.Row(b.Pod, formatRate(b.RecordsIn), term.Bytes(b.BytesIn), formatRate(b.RecordsOut), term.Bytes(b.BytesOut), b.Clients, b.Subscribers, b.NotLive)
	}
	fmt.Fprint(w, t)
	if len(l.Streams) > 0 {
		printSection(w, "Streams")
		t = term.NewKubectlTable("STREAM", "RECORDS/S", "SUBSCRIBERS", "LAG", "DROPPED/S")
		for _, s := range l.Streams[:min(maxTopStreams, len(l.Streams))] {
			t.Row(s.Stream, formatRate(s.Records), s.Subscribers, s.Lag, formatRate(s.Dropped))
		}
		fmt.Fprint(w, t)
		if more := len(l.Streams) - maxTopStreams; more > 0 {
			fmt.Fprintf(w, "and %d more\n", more)
		}
	}
	if len(l.Slow) > 0 {
		printSection(w, "Slow subscribers")
		t = term.NewKubectlTable("STREAM", "SHARD", "STATE", "LAG", "DROPPED", "PRINCIPAL", "REMOTE", "POD", "ID")
		for _, r := range l.Slow {
			t.Row(r.Name, r.Shard, r.State, r.LagRecords, r.Dropped, r.Principal, r.Remote, r.Pod, r.ID)
		}
		fmt.Fprint(w, t)
	}
	printGaps(w, l.Gaps)
}

func formatRate(v float64) string {
	switch {
	case v == 0:
		return "0"
	case v < 10:
		return fmt.Sprintf("%.1f", v)
	}
	return fmt.Sprintf("%.0f", v)
}
