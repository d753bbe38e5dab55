//go:build chaos

package process

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/workload"
)

// One round of churn. It replaces all the producers and groups that a shard can have.
const (
	churnRounds     = 10
	churnPublishers = 4096
	churnGroups     = 256
	churnTrims      = 300
)

// walLimit is the size at which the write-ahead log requests checkpoints. An idle shard lets it grow until then.
const walLimit = 512 << 20

// churn checks that memory, the write-ahead log and the cost of a restart level off. Only the last broker restarts, so a
// leak accumulates in the first.
func (a *ageing) churn() {
	a.Create("churn", "Quorum")
	var state, resident, wal, restart []float64
	for round := range churnRounds {
		a.churnOnce(round)
		a.snapshot()
		var series map[string]float64
		var last any
		a.Until("the write-ahead log is within its limit", func() bool {
			series = a.scrape(a.Members[0])
			last = series[walSeries]
			return series[walSeries] > 0 && series[walSeries] <= walLimit
		}, &last)
		state, wal = append(state, (series[stateSeries]+series[`felix_memory_used_bytes{purpose="producers"}`])/(1<<20)), append(wal, series[walSeries]/(1<<20))
		resident = append(resident, series["process_resident_memory_bytes"]/(1<<20))
		a.Members[2].Kill()
		a.start()
		restart = append(restart, a.scrape(a.Members[2])[cpuSeries]) // unlike elapsed time, hardly depends on the host's load
	}
	a.expectLevel("state and producers in MiB", state, 1.02)
	a.expectLevel("resident memory in MiB", resident, 1.15)
	a.T.Logf("write-ahead log in MiB, by round: %.0f", wal)
	a.expectLevel("CPU seconds of a restart", restart, 1.25)
}

// expectLevel fails if each of the last three samples exceeds the peak of the first half by more than a factor. Single
// samples vary with the cycles of the garbage collector.
func (a *ageing) expectLevel(what string, samples []float64, factor float64) {
	a.T.Helper()
	a.T.Logf("%s, by round: %.2f", what, samples)
	got, most := slices.Min(samples[len(samples)-3:]), factor*slices.Max(samples[:len(samples)/2])
	if got <= 0 || got > most {
		a.T.Errorf("%s in the last rounds: got at least %.2f, want more than 0 and at most %.2f", what, got, most)
	}
}

func (a *ageing) churnOnce(round int) {
	stream := workload.Stream("churn")
	a.each("publisher", churnPublishers, func(ctx context.Context, _ int) error { return a.send(ctx, "churn", 1, 1, messagesOfSize(16)) })
	a.each("group", churnGroups, func(ctx context.Context, i int) error {
		g := a.cl.Group(stream, fmt.Sprint(round, "-", i))
		got, err := g.Poll(ctx, 0, client.PollOptions{MaxRecords: 3})
		if len(got) != 3 {
			return errors.Join(fmt.Errorf("poll: got %d records, want 3", len(got)), err)
		}
		settled := errors.Join(g.Ack(ctx, got[0]), g.DeadLetter(ctx, got[1]))
		_, err = g.Delete(ctx, 0)
		return errors.Join(settled, err)
	})
	end := a.shards("churn")[0].NextOffset
	for before := end - churnTrims + 1; before <= end; before++ {
		_, err := a.cl.Trim(a.T.Context(), stream, client.Trim{Before: before})
		testkit.Must(a.T, err)
	}
}
