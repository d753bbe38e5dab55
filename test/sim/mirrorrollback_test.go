package sim

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/copy/mirror"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestMirrorDetectsARollbackBelowACompactedOverlap(t *testing.T) {
	t.Parallel()
	for evidence, keys := range map[string][2][]string{
		"retained record":          {{"lost", "also lost"}, {"cold", "hot", "hot", "hot", "last"}},
		"time of a removed record": {{"lost", "also lost"}, {"hot", "hot", "hot", "last"}},
		"record without a key":     {{"lost", ""}, {"hot", "hot", "hot", "hot", "last"}},
	} {
		t.Run(evidence, func(t *testing.T) {
			t.Parallel()
			checkCompactedRollback(t, keys[0], keys[1])
		})
	}
}

func checkCompactedRollback(t *testing.T, lostKeys, newKeys []string) {
	t.Helper()
	testkit.Simulate(t, func(t *testing.T) {
		c, ctx, name := simcluster.New(t, 1), t.Context(), adminName(tableStream)
		source := c.AddStandalone("source", func(c *broker.Config) { c.Tuning.CompactionInterval = time.Second }).Start()
		m := &mirror.Mirror{Source: source.Admin(), Target: c.AddStandalone("target").Start().Admin()}
		_, _, err := m.Source.CreateStream(ctx, admin.StreamSpec{
			Name: name, Durability: "Durable", Compaction: admin.Compaction{Enabled: true, MaxLag: admin.Duration(time.Second)},
		}, "")
		testkit.Must(t, err)
		publish := func(keys ...string) *client.Client {
			publisher := source.Client()
			for _, key := range keys {
				_, err := publisher.Publish(ctx, clientName(tableStream), client.Message{Key: append([]byte(nil), key...), Payload: []byte("v")})
				testkit.Must(t, err)
			}
			return publisher
		}
		publish("shared")
		volume := source.SnapshotVolume()
		publish(lostKeys...)
		testkit.Must(t, m.Resync(ctx, name))
		testkit.Must(t, m.Prepare(ctx, name))

		source.RestoreVolume(volume)
		source.Start()
		time.Sleep(time.Millisecond)
		reader := publish(newKeys...)
		testkit.Retry(t, "offset 2 is compacted", time.Second, func(ctx context.Context) error {
			events, _, err := reader.Read(ctx, clientName(tableStream), client.ReadConfig{From: 2})
			if want := uint64(len(newKeys) - 1); err == nil && events[0].Offset != want {
				err = fmt.Errorf("read from offset 2: got offset %d, want %d", events[0].Offset, want)
			}
			return err
		})
		if err := m.Prepare(ctx, name); err == nil || !strings.Contains(err.Error(), "different records") {
			t.Errorf("copy the source after its rollback: got %v, want an error about different records", err)
		}
	})
}
