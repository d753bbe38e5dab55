package quorum

import (
	"bytes"
	"net"
	"testing"

	"felix.dev/felix/internal/testkit"
)

func TestSnapshotIntervalGrowsWithItsCost(t *testing.T) {
	var cfg NodeConfig
	cfg.setDefaults()
	for _, c := range []struct {
		cost, bytes int64
		entries     uint64
	}{{0, 32 << 20, 65536}, {16 << 20, 32 << 20, 65536}, {200 << 20, 400 << 20, 819200}, {8 << 30, 512 << 20, 1 << 20}} {
		got := [...]bool{cfg.snapshotDue(c.entries-1, c.bytes-1, c.cost), cfg.snapshotDue(c.entries, 0, c.cost), cfg.snapshotDue(0, c.bytes, c.cost)}
		if want := [...]bool{false, true, true}; got != want {
			t.Errorf("snapshotDue below both limits and at each of %+v: got %v, want %v", c, got, want)
		}
	}
}

// Earlier releases admitted more producer state than other frames can carry.
func TestLargeManifestIsSentAndAccepted(t *testing.T) {
	manifest := bytes.Repeat([]byte{7}, maxBodyBytes+1)
	for kind, want := range map[frameKind]bool{frameInstall: true, frameAppend: false} {
		leader, follower := net.Pipe()
		sent := make(chan error, 1)
		go func() { sent <- newFrameConn(leader).write(kind, 1, 1, manifest) }()
		f, err := newFrameConn(follower).read()
		testkit.Must(t, follower.Close())
		if sendErr := <-sent; bytes.Equal(f.body, manifest) != want {
			t.Errorf("transfer frame %c: got %d bytes and the errors %v and %v, want success %v", kind, len(f.body), sendErr, err, want)
		}
	}
	_, err := new(snapSink).Write(manifest)
	testkit.Must(t, err)
}
