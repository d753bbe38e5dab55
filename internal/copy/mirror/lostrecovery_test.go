package mirror

import (
	"context"
	"slices"
	"strings"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/copy/adminretry"
	"felix.dev/felix/internal/testkit"
)

func TestStatusNamesTheRecoveryOfLostShards(t *testing.T) {
	describe := func(lost bool, role admin.Mirror) listing {
		st := &admin.Stream{Spec: admin.StreamSpec{Durability: "Durable", Shards: 1}, Incarnation: "east", Mirror: role, Shards: []admin.Shard{{}}}
		if role.Standby {
			st.Incarnation = "west"
		}
		if lost {
			st.Shards[0].Reason = admin.ReasonShardLost
		}
		return listing{streams: map[admin.Name]*admin.Stream{ordersName: st}}
	}
	for name, c := range map[string]struct {
		sourceLost, standbyLost bool
		want                    string
	}{
		"source":  {sourceLost: true, want: "promote --force"},
		"standby": {standbyLost: true, want: "resync"},
		"both":    {sourceLost: true, standbyLost: true},
	} {
		both := catalogs{describe(c.sourceLost, admin.Mirror{}), describe(c.standbyLost, admin.Mirror{Standby: true, Peer: "east"})}
		reason := both.status(ordersName).Reason
		before, after, advises := strings.Cut(reason, "'felix mirror ")
		command, _, _ := strings.Cut(after, "'")
		if command != c.want || advises && !strings.Contains(before, "start their broker on their old volume") {
			t.Errorf("status with a lost shard in %s: got %q, want the command %q, and the volume before any command", name, reason, c.want)
		}
	}
}

func TestFailbackSavesTheShardsThatAreNotLost(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c, east, west := startClusterAndStandalone(t)
		replaced := c.Nodes()[2]
		east.create(admin.StreamSpec{Name: ordersName, Durability: "Durable", Shards: 3})
		payloads := strings.Split("abcdefghijkl", "")
		east.publish(payloads...)
		west.copyOnce(east)
		east.publish(payloads...)
		st, err := east.api.Stream(t.Context(), ordersName)
		testkit.Must(t, err)
		var want []uint64 // the number of uncopied records in each shard that survives
		for _, shard := range st.Shards {
			if shard.Owner == replaced.Name {
				shard.NextOffset = 0
			}
			want = append(want, shard.NextOffset/2)
		}
		replaced.ReplaceVolume()
		replaced.Start()
		c.AwaitInSync()

		var printed []string
		ctx := adminretry.WithNotices(t.Context(), func(text string) { printed = append(printed, text) })
		runbook := func(m *Mirror) Runbook {
			m.Streams = []admin.Name{ordersName}
			return Runbook{Mirror: m, Done: func(admin.Name, string) {}, Confirm: func(_ context.Context, _ []admin.Name, plans []Plan, _ string) error {
				printed = append(printed, plans[0].Effects...)
				return nil
			}}
		}
		testkit.Must(t, runbook(west.mirrorOf(east)).Force(ctx))
		got := make([]uint64, len(want))
		testkit.Must(t, runbook(east.mirrorOf(west)).FailBack(ctx, func(ctx context.Context, extra *Extra) error {
			for i := range got {
				testkit.Must(t, extra.Scan(ctx, i, func(r seglog.Record) error {
					got[i] += r.Next() - min(r.Next(), max(r.Base, extra.From[i]))
					return nil
				}))
			}
			return nil
		}))
		if !slices.Equal(got, want) || slices.Max(want) == 0 {
			t.Errorf("saved records of each shard: got %v, want %v, which must not be empty", got, want)
		}
		for _, warning := range []string{"are not exported", "of the target cannot return after the deletion"} {
			if all := strings.Join(printed, "\n"); !strings.Contains(all, warning) {
				t.Errorf("warnings of the failback: got\n%s\nwant %q", all, warning)
			}
		}
	})
}
