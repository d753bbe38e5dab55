package felix

import (
	"strings"
	"testing"

	"felix.dev/felix/internal/cli/settings"
	"felix.dev/felix/internal/format/mirrorstatus"
	"felix.dev/felix/internal/testkit"
)

func TestMirrorStatusWithoutTheSource(t *testing.T) {
	var out strings.Builder
	a := &app{env: Env{Stdout: &out, Stderr: &out, Sources: settings.Sources{Getenv: func(string) string { return "" }}}}
	testkit.Must(t, a.printMirrorStatus(mirrorstatus.Report{
		SourceError: "a is down\nb is down",
		Streams:     []mirrorstatus.Stream{{Name: "idle", State: mirrorstatus.Retrying, LagSeconds: 116}},
	}, false))
	wantContains(t, out.String(), "a is down; b is down")
	wantContains(t, out.String(), "at most 1m56s")
}
