package autoscale

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/guptarohit/asciigraph"
)

const document = "testdata/plots.md"

// plots are the simulations that the golden file records.
var plots = map[string]func() string{
	"step": func() string {
		return plot(newTestEnv(2, step(150e6, 750e6, 20*time.Minute, 80*time.Minute)), 4*time.Hour, "150 MB/s, rising to 750 MB/s for one hour")
	},
	"wave": func() string {
		return plot(newTestEnv(5, wave(450e6, 0.3, time.Minute)), time.Hour, "450 MB/s, oscillating by 30% every minute")
	},
	"day": func() string {
		return plot(newTestEnv(2, wave(600e6, 0.8, 4*time.Hour)), 8*time.Hour, "from 120 MB/s to 1080 MB/s and back, twice")
	},
	"spike": func() string {
		return plot(newTestEnv(3, step(250e6, 1100e6, 20*time.Minute, 20*time.Minute+50*time.Second)), time.Hour, "1100 MB/s for 50 seconds")
	},
	"dead": func() string {
		w := newTestEnv(6, step(550e6, 100e6, 30*time.Minute, 10*time.Hour))
		w.dead = func(since time.Duration) bool { return since > 45*time.Minute && since <= 75*time.Minute }
		return plot(w, 4*time.Hour, "load drops at minute 30; metrics are missing from minute 45 to 75")
	},
}

// plot runs a simulation and draws the actual replica count and the count that the load requires.
func plot(w *testEnv, d time.Duration, caption string) string {
	w.run(d)
	text := asciigraph.PlotMany([][]float64{w.wanted, w.replicas},
		asciigraph.Height(12), asciigraph.Width(72), asciigraph.Precision(0), asciigraph.LowerBound(0), asciigraph.UpperBound(12),
		asciigraph.SeriesChars(asciigraph.CreateCharSet("·"), asciigraph.DefaultCharSet))
	var lines []string
	for line := range strings.SplitSeq(text, "\n") {
		lines = append(lines, strings.TrimRight(line, " "))
	}
	return fmt.Sprintf("%s\n   %s\n   %d minutes; steps up: %d, down: %d\n", strings.Join(lines, "\n"), caption, int(d.Minutes()), w.ups, w.downs)
}

// TestPlots compares the simulated replica counts with the golden file.
func TestPlots(t *testing.T) {
	text, err := os.ReadFile(document)
	if err != nil {
		t.Fatal(err)
	}
	got := string(text)
	for name, draw := range plots {
		begin := "<!-- plot: " + name + " -->\n```text\n"
		head, rest, found := strings.Cut(got, begin)
		if !found {
			t.Errorf("%s has no place for the plot %q", document, name)
			continue
		}
		_, tail, found := strings.Cut(rest, "```\n")
		if !found {
			t.Fatalf("%s: the plot %q has no end", document, name)
		}
		got = head + begin + draw() + "```\n" + tail
	}
	if got == string(text) {
		return
	}
	if !*update {
		t.Fatalf("%s shows other plots than the simulator draws: go test ./controllers/autoscale -update", document)
	}
	if err := os.WriteFile(document, []byte(got), 0o644); err != nil {
		t.Fatal(err)
	}
}
