package datadir

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/goldenfile"
)

func TestGoldenMarkers(t *testing.T) {
	disk := faultfs.New(1)
	want := Transfer{OwnerEpoch: 1, To: "b", Extent: &Extent{End: 2, Last: 3, Revision: 4}, Handovers: map[string]Extent{"a": {End: 5}}}
	testkit.Must(t, MarkDeleted(disk, "/d"))
	testkit.Must(t, MarkVersion(disk, "/d", capability.Baseline))
	testkit.Must(t, MarkTransferred(disk, "/d", want))
	_, err := MarkServed(disk, "/d")
	testkit.Must(t, err)
	files, err := disk.ReadDir("/d")
	testkit.Must(t, err)
	var listing []byte
	for _, f := range files {
		data, err := vfs.ReadFile(disk, "/d/"+f.Name())
		testkit.Must(t, err)
		listing = fmt.Appendf(listing, "%s:%s\n", f.Name(), data)
	}
	goldenfile.Check(t, "markers.txt", listing)

	testkit.Must(t, disk.Rename("/d/HANDED", "/d/received.tmp"))
	got, err := ReadReceipt(disk, "/d")
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		t.Errorf("read the receipt: error %v (-want +got):\n%s", err, diff)
	}
}

func TestGoldenIdentity(t *testing.T) {
	const instance, key = "0123456789abcdef", "thirty-two bytes of a reset key."
	disk := faultfs.New(1)
	testkit.Must(t, vfs.WriteFileAtomic(disk, "/instance", []byte(instance+"\n"), 0o600))
	testkit.Must(t, vfs.WriteFileAtomic(disk, "/quic-reset.key", []byte(key), 0o600))
	if got, err := Instance(disk, "/"+InstanceFile); got != instance || err != nil {
		t.Errorf("read the instance: got %q and %v, want %q", got, err, instance)
	}
	got, err := ResetKey(disk, "/"+ResetKeyFile)
	testkit.Must(t, err)
	if string(got[:]) != key {
		t.Errorf("read the reset key: got %q, want %q", got[:], key)
	}
}
