package featuretable

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func isNotFound(err error) bool {
	e, ok := errors.AsType[*client.Error](err)
	return ok && e.Code == wire.CodeNotFound
}

// oneBroker returns a world without data sets.
func oneBroker(t *testing.T) (*world, *simcluster.Node) {
	c := simcluster.Start(t, 1, memberConfig)
	return &world{t: t, cluster: c}, c.Members()[0]
}

func TestConsumerEndsWithItsStream(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		w, n := oneBroker(t)
		stream := client.Stream{Namespace: namespace, Name: "s"}
		clients := map[string]*client.Client{"broker": n.Client(), "relay": w.cluster.AddRelay("relay", w.cluster.Members()).Start().Client()}
		w.administer("stream", "create", "s", "--shards", "4")
		ctx, ended := w.ctx(), make(chan error, len(clients))
		for name, c := range clients {
			go func() {
				ended <- c.Consume(ctx, stream, name, client.ConsumeConfig{}, func(_ context.Context, d client.Delivery) error {
					t.Errorf("%s: received %q of the new stream", name, d.Payload)
					return nil
				})
			}()
		}
		time.Sleep(200 * time.Millisecond)
		w.administer("stream", "delete", "s")
		w.administer("stream", "create", "s")
		w.administer("pub", "s", "unrelated")
		for range clients {
			if err := <-ended; !isNotFound(err) {
				t.Errorf("Consume returned %v, want not_found", err)
			}
		}
	})
}

// Only a restore can give a name's offsets to other records.
func TestAckDoesNotApplyToAnotherIncarnation(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		w, n := oneBroker(t)
		for _, name := range []string{"s", "other"} {
			w.administer("stream", "create", name)
			w.administer("pub", name, name)
		}
		group := n.Client().Group(client.Stream{Namespace: namespace, Name: "s"}, "g")
		poll := func() client.Delivery {
			d, err := group.Poll(w.ctx(), 0, client.PollOptions{})
			if len(d) != 1 {
				t.Fatalf("polled %v, %v", d, err)
			}
			return d[0]
		}
		old, dir := poll(), t.TempDir()
		w.administer("backup", "create", dir)
		w.administer("stream", "delete", "s")
		w.administer("backup", "restore", dir, "--stream", "other", "--as", "s")
		current := poll()
		if err := group.Ack(w.ctx(), old); !isNotFound(err) || current.Offset != old.Offset {
			t.Errorf("ack of offset %d of the deleted stream, with %d claimed: %v", old.Offset, current.Offset, err)
		}
		testkit.Must(t, group.Extend(w.ctx(), current, time.Minute))
	})
}

func TestSubReportsRecordsThatItsGroupLost(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		w, n := oneBroker(t)
		w.administer("stream", "create", "s")
		w.administer("group", "create", "s", "g")
		for range 3 {
			w.administer("pub", "s", "x")
		}
		w.administer("stream", "trim", "s", "--shard", "0", "--before", "2")
		w.administer("pub", "s", "after the control record")
		_, stderr, _ := w.runFelix(n, "sub", "s", "--group", "g", "-n", "2")
		if strings.Count(stderr, "the group") != 1 || !strings.Contains(stderr, "lost 2 records of shard 0") {
			t.Errorf("standard error: %s", stderr)
		}
	})
}

func TestGroupLossOmitsLeaderChanges(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		w := &world{t: t, cluster: simcluster.Start(t, 3, memberConfig)}
		w.administer("stream", "create", "s", "--durability", "Quorum", "--retain-age", "20s")
		w.administer("group", "create", "s", "g")
		for _, n := range w.cluster.Members() {
			for group := range uint32(2) {
				w.cluster.AwaitInSync()
				testkit.Must(t, w.admin().TransferLeader(w.ctx(), group+1, n.Name, ""))
			}
			w.administer("pub", "s", "x")
		}
		time.Sleep(2 * time.Minute)
		info, err := w.cluster.Dial(w.cluster.Members()).Group(client.Stream{Namespace: namespace, Name: "s"}, "g").Describe(w.ctx(), 0)
		if err != nil || info.Lost != 3 || info.Tail != 5 {
			t.Errorf("describe: got %+v, %v; want 3 lost records in 5 offsets", info, err)
		}
	})
}
