package inventory

import (
	"testing"

	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/goldenfile"
)

func TestGoldenEntry(t *testing.T) {
	const incarnation = "0123456789abcdef0123456789abcdef"
	want := Entry{Version: 1, Path: "streams/t/n/s/" + incarnation + "/2", Replicated: true, Closed: true, First: 40, Last: 47}
	l := Log{FS: faultfs.New(1), Dir: "/data/" + want.Path, Replicated: true}
	testkit.Must(t, l.write(want))
	data, err := vfs.ReadFile(l.FS, "/data/inventory/"+incarnation+"-2")
	testkit.Must(t, err)
	goldenfile.Check(t, "entry-v1.json", data)
	if got := parseEntry(data); got != want {
		t.Errorf("parse the entry: got %+v, want %+v", got, want)
	}
}
