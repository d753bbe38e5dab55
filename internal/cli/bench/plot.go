package bench

import (
	"fmt"
	"io"
	"time"

	"github.com/guptarohit/asciigraph"

	"felix.dev/felix/internal/text/term"
)

func plotLatency(w io.Writer, p50, p99 []float64, d time.Duration) {
	if len(p50) < 2 {
		fmt.Fprintln(w, "not enough latency samples to plot")
		return
	}
	options := []asciigraph.Option{
		asciigraph.Height(12),
		asciigraph.Precision(0),
		asciigraph.Caption(fmt.Sprintf("p50 (lower) and p99 (upper) latency in microseconds over %v", d.Round(time.Millisecond))),
	}
	if term.IsTerminal(w) {
		options = append(options,
			asciigraph.SeriesColors(asciigraph.Default, asciigraph.Red),
			asciigraph.SeriesLegends("p50", "p99"))
	}
	fmt.Fprintln(w, asciigraph.PlotMany([][]float64{p50, p99}, options...))
}
