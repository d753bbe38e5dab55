package metadata

import (
	"fmt"
	"log/slog"
	"testing"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
)

// A retried creation finds the stream that a killed broker had written but not synced, and acknowledges it.
func TestChangeOfAKilledBrokerSurvivesPowerLoss(t *testing.T) {
	open := func(t *testing.T, disk vfs.FS) *File {
		t.Helper()
		f, err := OpenFile(disk, "/data", 0, nil, capability.NewGate(capability.Baseline), slog.New(slog.DiscardHandler), nil)
		testkit.Must(t, err)
		return f
	}
	name := func(i int) catalog.Name { return catalog.Name{Tenant: "t", Namespace: "n", Stream: fmt.Sprint("s", i)} }
	create := func(t *testing.T, f *File, i int) error {
		spec := catalog.StreamSpec{Name: name(i), Durability: catalog.Durable, Shards: 1}
		_, _, err := f.Create(t.Context(), catalog.CreateStream{Spec: spec})
		return err
	}
	for _, c := range []struct {
		name     string
		streams  int
		killedAt faultfs.Op
	}{{"rewrite", 1, faultfs.OpSyncDir}, {"journal", 70, faultfs.OpDatasync}} {
		t.Run(c.name, func(t *testing.T) {
			disk := faultfs.New(1)
			testkit.Must(t, vfs.MkdirAllSync(disk, "/data", 0o700))
			f := open(t, disk)
			for i := range c.streams {
				testkit.Must(t, create(t, f, i))
			}
			entered, release := disk.Hold(c.killedAt, nil)
			done := make(chan error)
			go func() { done <- create(t, f, c.streams) }()
			<-entered
			killed := disk.Clone(1)
			release()
			testkit.Must(t, <-done)

			testkit.Must(t, create(t, open(t, killed), c.streams))
			if open(t, killed.CrashImage(faultfs.Drop, 1)).Lookup(name(c.streams)) == nil {
				t.Error("the acknowledged stream is lost")
			}
		})
	}
}
