package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/internal/testkit"
)

// What is quarantined is all that makes a broker this one, and nothing else; a crash
// anywhere in between only means that the next start goes on.
func TestQuarantine(t *testing.T) {
	names := append([]string{"lock", tlsName, "other"}, ofMembership...)
	for crash := -1; crash < len(ofMembership); crash++ {
		t.Run(fmt.Sprint("crash ", crash), func(t *testing.T) {
			dir := t.TempDir()
			put := func(name, text string) {
				t.Helper()
				name = filepath.Join(dir, name)
				if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(text), 0o600)); err != nil {
					t.Fatal(err)
				}
			}
			for _, name := range names {
				put(filepath.Join(name, "file"), name)
			}
			put(instanceName, "0123456789abcdef\n")
			put(filepath.Join(removedName, "of-before", "file"), "x")
			if err := markRemoved(dir); err != nil {
				t.Fatal(err)
			}
			for i := range crash + 1 { // moved by a start that did not come to its end
				to := filepath.Join(dir, removedName, "0123456789abcdef")
				if err := errors.Join(os.MkdirAll(to, 0o700), os.Rename(filepath.Join(dir, ofMembership[i]), filepath.Join(to, ofMembership[i]))); err != nil {
					t.Fatal(err)
				}
			}
			for range 2 { // the second time there is nothing to do
				if err := quarantine(dir, slog.New(slog.DiscardHandler)); err != nil {
					t.Fatal(err)
				}
			}
			for _, name := range append([]string{instanceName}, ofMembership...) {
				if _, err := os.Lstat(filepath.Join(dir, name)); !errors.Is(err, os.ErrNotExist) {
					t.Errorf("%s is still there: %v", name, err)
				}
				if _, err := os.Lstat(filepath.Join(dir, removedName, "0123456789abcdef", name)); err != nil {
					t.Errorf("%s is not set aside: %v", name, err)
				}
			}
			for _, name := range []string{"lock", tlsName, "other"} {
				if _, err := os.Lstat(filepath.Join(dir, name, "file")); err != nil {
					t.Errorf("%s: %v", name, err)
				}
			}
			if _, err := os.Lstat(filepath.Join(dir, removedName, "of-before")); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("what was set aside before: %v", err)
			}
		})
	}
}

// A cluster that grows, shrinks and grows again, with the volume of the last time: the
// broker joins as a new one, with what the others have agreed on since, and nothing of
// what it had.
func TestRemovedBrokerComesBackWithItsData(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	rejoin := func(cfg *Config) { cfg.Cluster.Rejoin = true }
	a := c.add("a", rejoin).start()
	c.add("b", rejoin).start()
	z := c.add("z", rejoin).start()
	c.settled(3)
	ctx, cancel := context.WithTimeout(t.Context(), 2*testWait)
	defer cancel()
	if _, _, err := a.broker.Admin().CreateStream(ctx, admin.StreamSpec{Name: named("s"), Durability: "Quorum", Shards: 2}, ""); err != nil {
		t.Fatal(err)
	}
	through := a.client()
	published := 0
	publish := keyedPublisher(ctx, t, through, "s", &published)
	publish(20)
	instance := z.broker.member.self.Instance
	if err := a.broker.member.cluster.SetDraining(ctx, "z", true); err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(t, "nothing is on z", func() bool { return c.holds(a, "z") == "" })
	z.stop()
	testkit.Eventually(t, "z is removed", func() bool { return a.broker.member.cluster.Remove(ctx, "z", false) == nil })
	publish(20)

	z.cfg.Cluster.Rejoin = false
	if b, err := Start(ctx, z.cfg); !errors.Is(err, cluster.ErrRemoved) {
		t.Fatalf("nobody said that it may: got %v, %v", b, err)
	}
	z.cfg.Cluster.Rejoin = true
	z.start()
	c.settled(3)
	if now := z.broker.member.self.Instance; now == instance {
		t.Error("it is the same instance as before")
	}
	if b, ok := a.broker.member.cluster.State().Broker("z"); !ok || b.Instance != z.broker.member.self.Instance {
		t.Errorf("got %+v", b)
	}
	if !a.broker.member.cluster.State().WasRemoved("z", instance) {
		t.Error("the old instance might come back")
	}
	if _, err := os.Stat(filepath.Join(z.cfg.DataDir, removedName, instance, cluster.BookName)); err != nil {
		t.Errorf("what it had is not set aside: %v", err)
	}
	publish(20)
	n := 0
	for shard := range uint32(2) {
		n += c.count(ctx, z, "s", shard)
	}
	if n != published {
		t.Errorf("%d records of %d are there", n, published)
	}
	if b := z.broker; b.Err() != nil || b.member.cluster.Err() != nil {
		t.Errorf("got %v, %v", b.Err(), b.member.cluster.Err())
	}
}
