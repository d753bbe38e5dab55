package clients

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
)

func TestProducerAndConsumerMoveToAStandby(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		ctx, name := t.Context(), topicName("orders")
		source, target := f.Node("n1").Admin(), f.AddStandalone("n2", withKafka).Start().Admin()
		f.createStream("orders", 1)
		old, moved := f.login("n1", f.Token), f.login("n2", f.Token)
		first, second := newBatch(orders(0, 2), sequenced(0, 0)), newBatch(orders(2, 2), sequenced(0, 2))
		old.produce("orders", first, nil)
		from, err := source.Stream(ctx, name)
		testkit.Must(t, err)
		req, err := admin.NewStandbyRequest(from)
		testkit.Must(t, err)
		to, err := target.CreateStandby(ctx, req)
		testkit.Must(t, err)
		moved.produce("orders", second, kerr.PolicyViolation)
		wantCode(t, moved.fetch("orders", 2).ErrorCode, kerr.NotLeaderForPartition) // the consumer must not reset its offset

		_, err = source.DemoteStream(ctx, name, admin.DemoteRequest{Incarnation: from.Incarnation, Successor: to.Incarnation})
		testkit.Must(t, err)
		equal(t, "offset of a retry at the demoted source", old.produce("orders", first, nil), 0)
		old.produce("orders", second, kerr.PolicyViolation)

		page, err := source.ReadLog(ctx, admin.ShardRef{Name: name, Incarnation: from.Incarnation}, 0)
		testkit.Must(t, err)
		_, err = target.ImportLog(ctx, admin.ShardRef{Name: name, Incarnation: to.Incarnation, Epoch: to.Mirror.Epoch}, page.Records)
		testkit.Must(t, err)
		equal(t, "records of the standby", valuesOf(t, moved.fetch("orders", 0)), valuesOf(t, old.fetch("orders", 0)))
		for timestamp, want := range map[int64]int64{-2: 0, -1: 2, 0: 0} {
			equal(t, fmt.Sprint("the standby's offset for timestamp ", timestamp), moved.listOffset("orders", timestamp).Offset, want)
		}

		to, err = target.PromoteStream(ctx, name, admin.PromoteRequest{Incarnation: to.Incarnation, Epoch: to.Mirror.Epoch, Force: true})
		testkit.Must(t, err)
		equal(t, "offset of a retry after the promotion", moved.produce("orders", first, nil), 0)
		_, err = source.UpdateStandby(ctx, name, admin.StandbyUpdate{Incarnation: from.Incarnation, Epoch: 1, Spec: &to.Spec, SourceVersion: to.Version})
		testkit.Must(t, err)
		equal(t, "offset of a retry at the following source", old.produce("orders", first, nil), 0)
		equal(t, "offset of the next batch", moved.produce("orders", second, nil), int64(to.Shards[0].NextOffset))
	})
}
