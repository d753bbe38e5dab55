//go:build kafka && kafkapeers

package kafka

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/proc"
)

// TestStreamsRebuildsStateFromCompactedChangelog runs a Kafka Streams application twice, each time without local state.
func TestStreamsRebuildsStateFromCompactedChangelog(t *testing.T) {
	t.Run("standalone", func(t *testing.T) {
		addr := startFelix(t)
		newTranscript(t, addr).connect().create("orders", 3)
		app := balancesApp{t: t, kcat: kcat{"-b", addr}, settings: []string{"bootstrap.servers=" + addr}}
		app.rebuildAfter(func() {})
	})
	t.Run("cluster that loses a broker", func(t *testing.T) {
		c := startTestCluster(t)
		app := balancesApp{t: t, kcat: c.kcat, settings: c.javaSettings()}
		app.rebuildAfter(func() {
			c.brokers[0].Kill()
			c.kcat[1] = c.addrs[1]
			c.kcat.await(t, "2 brokers")
		})
	})
}

// balancesApp runs clients/streams/Balances.java and models its state. The program's arguments are NAME=VALUE settings.
// When it has processed as many records as the setting "records" specifies, it prints "restored COUNT" and a line
// "KEY SUM" for each key. The amount "close" deletes a key.
type balancesApp struct {
	t        *testing.T
	kcat     kcat
	settings []string
	sums     map[string]int
	input    []string
}

func (a *balancesApp) rebuildAfter(fault func()) {
	const keys, updates = 300, 30_000
	a.sums = map[string]int{}
	for i := range updates {
		a.add(i%keys, i)
	}
	for key := 0; key < keys; key += 3 {
		a.input = append(a.input, fmt.Sprintf("k%d:close\n", key))
		delete(a.sums, fmt.Sprint("k", key))
	}
	for i := range 30 { // each partition ends with a new key, because its newest record supersedes nothing
		a.add(keys+i, 1)
	}
	a.run(0)
	a.awaitCompaction()
	fault()
	a.awaitCompaction()

	live := len(a.sums)
	for key := range keys / 2 { // deleted keys start again at 0, and the others continue
		a.add(key, 7)
	}
	a.run(live)
}

func (a *balancesApp) add(key, amount int) {
	a.input = append(a.input, fmt.Sprintf("k%d:%d\n", key, amount))
	a.sums[fmt.Sprint("k", key)] += amount
}

func (a *balancesApp) wantState() string {
	var state strings.Builder
	for key, sum := range a.sums {
		fmt.Fprintln(&state, key, sum)
	}
	return sortedLines(state.String())
}

func sortedLines(text string) string { return strings.Join(slices.Sorted(strings.Lines(text)), "") }

// run produces the pending input and processes it with an empty state directory.
func (a *balancesApp) run(wantRestored int) {
	t := a.t
	a.kcat.run(t, strings.Join(a.input, ""), "-P", "-t", "orders", "-K:", "-X", "enable.idempotence=true")
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	args := java("streams", "Balances", fmt.Sprint("records=", len(a.input)), "state.dir="+t.TempDir())
	out, err := proc.Runner{}.Try(ctx, "java", append(args, a.settings...)...)
	testkit.Must(t, err)
	restored, state, _ := strings.Cut(out, "\n")
	equal(t, "the application's state", sortedLines(state), a.wantState())
	equal(t, "records read from the changelog", restored, fmt.Sprint("restored ", wantRestored))
	a.input = nil
}

// awaitCompaction waits until the changelog has one record for each live key, and neither values nor tombstones of
// deleted keys.
func (a *balancesApp) awaitCompaction() {
	testkit.Retry(a.t, "the changelog is compacted", time.Second, func(ctx context.Context) error {
		out, err := a.kcat.try(ctx, "", "-C", "-t", "shop-balances-changelog", "-e", "-Z", "-X", "check.crcs=true", "-f", `%k %s\n`)
		if err == nil && sortedLines(out) != a.wantState() {
			err = fmt.Errorf("got %d records with %d tombstones, want the %d current sums", strings.Count(out, "\n"), strings.Count(out, "NULL"), len(a.sums))
		}
		return err
	})
}
