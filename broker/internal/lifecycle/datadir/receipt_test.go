package datadir

import (
	"testing"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/testkit"
)

// A quarantine deletes the shards that were transferred to another broker. It must not take the owner's for one.
func TestReceivedShardDoesNotCountAsTransferred(t *testing.T) {
	dir, e := t.TempDir(), &catalog.Entry{Places: []catalog.ShardPlace{{Owner: "b", Epoch: 2}}}
	e.Spec.Compaction.Enabled = true
	testkit.Must(t, MarkTransferred(vfs.OS, dir, 1, "b", Extent{End: 7}))
	if transferred, err := WasTransferred(vfs.OS, dir, e, 0); transferred || err != nil || !mayHaveLog(vfs.OS, dir) {
		t.Fatalf("open as the owner: got transferred %t, error %v and a log %t, want false, nil and true", transferred, err, mayHaveLog(vfs.OS, dir))
	}
	if got, err := ReadReceipt(vfs.OS, dir); err != nil || got.Extent == nil || got.Extent.End != 7 {
		t.Fatalf("read the receipt: got %+v and %v, want the end 7", got, err)
	}
	testkit.Must(t, RemoveTransferMarker(vfs.OS, dir))
	if got, err := ReadReceipt(vfs.OS, dir); err != nil || got != (Transfer{}) {
		t.Fatalf("read a removed receipt: got %+v and %v, want none", got, err)
	}
}
