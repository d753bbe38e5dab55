package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/quorum"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/vfs/faultfs"
)

func openBook(t *testing.T, dir string) *Book {
	t.Helper()
	b, err := OpenBook(vfs.OS, dir)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func (b *Book) resolves(t *testing.T, node, want string) {
	t.Helper()
	if got, ok := b.Resolve(node); got != want || ok != (want != "") {
		t.Errorf("%s is at %q, %v; want %q", node, got, ok, want)
	}
}

func TestBookPersistsAddresses(t *testing.T) {
	dir := t.TempDir()
	b := openBook(t, dir)
	if b.Cluster() != "" || b.owner() != (quorum.Server{}) {
		t.Error("a new book is of a cluster")
	}
	if err := b.updateFromCatalog(map[string]peerAddress{"a": {"1", "a:1"}}); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(dir, BookName)); !os.IsNotExist(err) {
		t.Errorf("something was written for no cluster: %v", err)
	}
	self := quorum.Server{Node: "a", Instance: "1"}
	if err := b.setCluster("c1", self, true); err != nil {
		t.Fatal(err)
	}
	if err := b.updateFromCatalog(map[string]peerAddress{"a": {"1", "a:1"}, "b": {"2", "b:1"}}); err != nil {
		t.Fatal(err)
	}
	if again := openBook(t, dir); again.Cluster() != "c1" || !again.bootstrapping() || again.hasJoined() || again.owner() != self {
		t.Errorf("got %+v", again.state)
	}
	if err := b.markJoined(); err != nil {
		t.Fatal(err)
	}
	again := openBook(t, dir)
	if again.bootstrapping() || !again.hasJoined() {
		t.Errorf("got %+v", again.state)
	}
	again.resolves(t, "b", "b:1")
	again.resolves(t, "c", "")
	if diff := cmp.Diff(again.nodes(), []string{"a", "b"}); diff != "" {
		t.Errorf("(-got +want):\n%s", diff)
	}
}

// A reported address takes effect before the catalog has it, and an older catalog entry does not override it.
func TestBookPrefersReportedAddress(t *testing.T) {
	b := openBook(t, t.TempDir())
	if err := b.setCluster("c1", quorum.Server{Node: "a", Instance: "1"}, false); err != nil {
		t.Fatal(err)
	}
	record := func(instance, addr string) {
		t.Helper()
		if err := b.updateFromCatalog(map[string]peerAddress{"b": {instance, addr}}); err != nil {
			t.Fatal(err)
		}
	}
	hear := func(instance, addr string, since int64) {
		b.mergeReported(map[string]reportedAddress{"b": {peerAddress{instance, addr}, since}})
	}
	record("2", "b:1")
	b.resolves(t, "b", "b:1")
	hear("2", "b:2", 20)
	b.resolves(t, "b", "b:2")
	hear("2", "b:1", 10) // a peer with older information
	b.resolves(t, "b", "b:2")
	record("2", "b:1")
	b.resolves(t, "b", "b:2")
	record("2", "b:2")
	b.resolves(t, "b", "b:2")
	record("3", "b:3") // its volume was wiped
	b.resolves(t, "b", "b:3")
	hear("3", "", 30)
	b.resolves(t, "b", "b:3")
	hear("4", "c:1", 40)
	if err := b.updateFromCatalog(map[string]peerAddress{}); err != nil { // removed
		t.Fatal(err)
	}
	b.resolves(t, "b", "")
}

func TestCorruptBook(t *testing.T) {
	for _, tc := range []struct {
		name, text string
		want       Code
	}{
		{"no JSON", "{", CodeDamaged},
		{"zeros", "\x00\x00\x00", CodeDamaged},
		{"empty", "", CodeDamaged},
		{"no cluster", `{"version":1}`, CodeDamaged},
		{"no node", `{"version":1,"cluster":"c","instance":"1"}`, CodeDamaged},
		{"a later release", `{"version":4,"cluster":"c","node":"a","instance":"1"}`, CodeVersion},
	} {
		t.Run(tc.name, func(t *testing.T) {
			dir := t.TempDir()
			path := filepath.Join(dir, BookName)
			if err := os.WriteFile(path, []byte(tc.text), 0o600); err != nil {
				t.Fatal(err)
			}
			if _, err := OpenBook(vfs.OS, dir); !errors.Is(err, &Error{Code: tc.want}) {
				t.Errorf("got %v", err)
			}
			if data, err := os.ReadFile(path); err != nil || string(data) != tc.text {
				t.Errorf("the file was changed: %q, %v", data, err)
			}
		})
	}
}

// A disk error is returned, and the stored state is retained.
func TestBookOnAFailingDisk(t *testing.T) {
	disk := faultfs.New(1)
	if err := disk.MkdirAll("/data", 0o700); err != nil {
		t.Fatal(err)
	}
	b, err := OpenBook(disk, "/data")
	if err != nil {
		t.Fatal(err)
	}
	if err := b.setCluster("c1", quorum.Server{Node: "a", Instance: "1"}, false); err != nil {
		t.Fatal(err)
	}
	if err := b.updateFromCatalog(map[string]peerAddress{"b": {"2", "b:1"}}); err != nil {
		t.Fatal(err)
	}
	disk.Inject(faultfs.Fault{Op: faultfs.OpWrite})
	if err := b.updateFromCatalog(map[string]peerAddress{"b": {"2", "b:2"}}); err == nil {
		t.Error("no error")
	}
	b.resolves(t, "b", "b:1")
	again, err := OpenBook(disk, "/data")
	if err != nil || again.Cluster() != "c1" {
		t.Errorf("got %v, %v", again, err)
	}
}

func TestGoldenBook(t *testing.T) {
	b := openBook(t, filepath.Join("testdata", "v1"))
	want := bookState{
		Version: 1, Cluster: "9e107d9d372bb6826bd81d3542a419d6", Node: "a", Instance: "0123456789abcdef", Settled: true,
		Brokers: map[string]peerAddress{"a": {"0123456789abcdef", "a.felix:5002"}, "b": {"fedcba9876543210", "b.felix:5002"}},
	}
	if diff := cmp.Diff(b.state, want); diff != "" {
		t.Errorf("(-got +want):\n%s", diff)
	}
}

// A full disk does not prevent a start, and the deferred change is written later.
func TestBookOnAFullDisk(t *testing.T) {
	disk := faultfs.New(1)
	if err := disk.MkdirAll("/d", 0o700); err != nil {
		t.Fatal(err)
	}
	reopen := func() *Book {
		t.Helper()
		b, err := OpenBook(disk, "/d")
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	b := reopen()
	if err := b.setCluster("c1", quorum.Server{Node: "a", Instance: "1"}, false); err != nil {
		t.Fatal(err)
	}
	if err := b.markJoined(); err != nil {
		t.Fatal(err)
	}
	disk.SetSpace(0)
	b = reopen()
	first, err := b.nextStartID(100)
	if err != nil || first < 100 {
		t.Fatalf("got %d, %v", first, err)
	}
	others := map[string]peerAddress{"b": {"1", "b:1"}}
	if err := b.updateFromCatalog(others); err != nil {
		t.Fatal(err)
	}
	if addr, ok := b.Resolve("b"); !ok || addr != "b:1" {
		t.Errorf("got %q, %v", addr, ok)
	}
	if err := reopen().setCluster("c2", quorum.Server{Node: "a", Instance: "1"}, false); err == nil {
		t.Error("it belongs to a cluster now, and would not know of it after a restart")
	}
	disk.Heal()
	if err := b.updateFromCatalog(others); err != nil { // the same again
		t.Fatal(err)
	}
	again := reopen()
	if addr, ok := again.Resolve("b"); !ok || addr != "b:1" || !again.hasJoined() {
		t.Errorf("got %q, %v", addr, ok)
	}
	if since, err := again.nextStartID(1); err != nil || since <= first {
		t.Errorf("got %d after %d, %v", since, first, err)
	}
}
