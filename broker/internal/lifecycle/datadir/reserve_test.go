package datadir

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/testdisk"
)

const testReserve = 1 << 20

func reserveFixture(t *testing.T) (*Reserve, *testdisk.Disk) {
	t.Helper()
	disk := testdisk.New(t.TempDir(), 64<<20)
	testkit.Must(t, disk.MkdirAll(filepath.Join(disk.Dir, StreamsDir), dirPerm))
	r := OpenReserve(disk, disk.Dir, testReserve, slog.New(slog.DiscardHandler))
	t.Cleanup(func() { testkit.Must(t, r.Close()) })
	if r.Full() || r.reservedBytes.Load() != testReserve {
		t.Fatalf("full %v, holding %d", r.Full(), r.reservedBytes.Load())
	}
	return r, disk
}

func TestShardLogsLeaveReserveForMetadata(t *testing.T) {
	r, disk := reserveFixture(t)
	disk.SetFree(0)
	write := func(name string) error {
		return vfs.WriteFileUnsynced(r.FS(disk), filepath.Join(disk.Dir, name), bytes.Repeat([]byte{1}, testReserve/8), 0o600)
	}
	for i := range 6 {
		testkit.Must(t, write(filepath.Join(StreamsDir, strconv.Itoa(i))))
		if !r.Full() || r.Low() != (i >= 3) {
			t.Errorf("after write %d: full %v, low %v", i, r.Full(), r.Low())
		}
	}
	if err := write(filepath.Join(StreamsDir, "6")); !vfs.IsFull(err) {
		t.Errorf("a shard log used the last quarter: %v", err)
	}
	testkit.Must(t, write(CatalogFile))

	disk.SetFree(testReserve - r.reservedBytes.Load() + r.margin())
	if r.refill(); !r.Full() || r.Low() {
		t.Errorf("refilled without a margin: full %v, low %v", r.Full(), r.Low())
	}
	disk.SetFree(testReserve)
	if r.refill(); r.Full() || r.reservedBytes.Load() != testReserve {
		t.Errorf("with free space: full %v, holding %d", r.Full(), r.reservedBytes.Load())
	}
}

func TestPreallocationDoesNotUseReserve(t *testing.T) {
	r, disk := reserveFixture(t)
	disk.SetFree(0)
	err := vfs.WriteFileUnsynced(r.FS(disk), filepath.Join(disk.Dir, "zeros"), make([]byte, 4096), 0o600)
	if !vfs.IsFull(err) || r.reservedBytes.Load() != testReserve {
		t.Errorf("got %v, holding %d", err, r.reservedBytes.Load())
	}
}

func TestOtherWritersCannotDrainReserve(t *testing.T) {
	r, disk := reserveFixture(t)
	for range 100 {
		disk.SetFree(0)
		r.refill()
	}
	if !r.Full() || r.reservedBytes.Load() != testReserve-r.margin() {
		t.Errorf("full %v, holding %d", r.Full(), r.reservedBytes.Load())
	}
}

func TestReserveFollowsConfiguredSize(t *testing.T) {
	dir := t.TempDir()
	for _, size := range []int64{testReserve, 2 * testReserve, testReserve, -1} {
		testkit.Must(t, OpenReserve(vfs.OS, dir, size, slog.New(slog.DiscardHandler)).Close())
		got := int64(-1)
		if info, err := os.Stat(filepath.Join(dir, ReserveFile)); err == nil {
			got = info.Size()
		}
		if got != size {
			t.Errorf("reserved %d, want %d", got, size)
		}
	}
}
