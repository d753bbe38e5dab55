package cli

import (
	"context"
	"errors"
	"slices"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/cmd/felix/internal/term"
)

// describeKafkaGroup prints the Kafka group with the selected name, whose prefix is optional. The failure parameter is
// the error of the search for a native group. It is returned unless it means "not found" and a Kafka group exists.
func (g selectedGroup) describeKafkaGroup(ctx context.Context, format string, failure error) error {
	if e, ok := errors.AsType[*client.Error](failure); !ok || e.Reason != reasonNoGroup {
		return failure
	}
	ctx, cancel := context.WithTimeout(ctx, adminTimeout)
	defer cancel()
	var list admin.ConsumerGroupList
	err := g.app.withAdmin(ctx, func(ctx context.Context, q adminClient) (err error) {
		list, err = q.ConsumerGroups(ctx, admin.ConsumerGroupQuery{Tenant: q.tenant, Namespace: g.stream.Namespace, Stream: g.stream.Name})
		return err
	})
	found := slices.IndexFunc(list.Groups, func(k admin.ConsumerGroup) bool { return k.Group == g.name })
	if found < 0 {
		found = slices.IndexFunc(list.Groups, func(k admin.ConsumerGroup) bool { return k.KafkaGroup == g.name })
	}
	if err != nil || found < 0 || list.Groups[found].KafkaGroup == "" {
		return failure
	}
	rows, t := []groupShard{}, term.NewTable(">SHARD", ">COMMITTED", ">TAIL", ">LAG")
	for _, shard := range g.shards {
		i := slices.IndexFunc(list.Groups[found].Shards, func(k admin.ConsumerGroupShard) bool { return k.Shard == shard })
		if i < 0 {
			t.Row(shard, "-", "-", "-")
			err = errors.New("the description omits shards that are unavailable")
			continue
		}
		k := list.Groups[found].Shards[i]
		rows = append(rows, groupShard{Shard: shard, Committed: k.Committed, Tail: k.Tail, Lag: k.Lag})
		t.Row(shard, k.Committed, k.Tail, k.Lag)
	}
	return errors.Join(printAs(g.app.env.Stdout, format, rows, func() *term.Table { return t }), err)
}
