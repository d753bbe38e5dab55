package felix

import (
	"io"
	"strings"
	"testing"

	"felix.dev/felix/client"
)

func TestQuietReportsGapsOnlyWithLatestPerKey(t *testing.T) {
	for latestPerKey, want := range map[bool]string{false: "", true: "# offsets 3 to 4 are missing\n"} {
		var stderr strings.Builder
		r := newSubRun(&app{env: Env{Stdout: io.Discard, Stderr: &stderr}}, client.Stream{}, &subOptions{quiet: true, latestPerKey: latestPerKey, output: "text"})
		r.started.Store(true)
		if r.subscribeConfig(0).OnGap(3, 5); stderr.String() != want {
			t.Errorf("report a gap with latestPerKey=%v: got %q, want %q", latestPerKey, stderr.String(), want)
		}
	}
}
