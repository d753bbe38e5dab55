package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func TestMessageIDOfALostShardIsStoredOnce(t *testing.T) {
	withVolumeEnv(t, func(t *testing.T, e *volumeEnv) {
		message := client.Message{ID: "first", Payload: []byte("x")}
		for i := 0; message.Key == nil || wire.ShardOf(message.Key, true, 2, wire.RoutingModulo) != 1; i++ {
			message.Key = fmt.Append(nil, i)
		}
		publish := func(m client.Message) (client.Receipt, error) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			return e.a.Client().Publish(ctx, brokertest.StreamOf("s"), m)
		}
		original, err := publish(message)
		testkit.Must(t, err)
		_, err = e.a.Admin().UpdateStream(t.Context(), brokertest.Named("s"), admin.StreamChange{Shards: new(uint32(2))})
		testkit.Must(t, err)
		if owner := e.entry("s").Places[1].Owner; owner == "z" {
			t.Fatalf("owner of the added shard: got %s, want another broker", owner)
		}

		intact := e.startOn(nil)
		_, err = publish(message)
		if cause, ok := errors.AsType[*client.Error](err); !ok || cause.Retry != wire.RetryNow || !strings.Contains(cause.Message, "shard 0 is lost") {
			t.Errorf("repeat the ID while its shard is lost: got %v, want a retriable error that names the shard", err)
		}
		if _, err := publish(client.Message{Key: message.Key, Payload: []byte("y")}); err != nil {
			t.Errorf("publish without an ID: got %v, want nil", err)
		}

		e.startOn(intact)
		if got, err := publish(message); err != nil || !got.Duplicate || got.Offset != original.Offset {
			t.Errorf("repeat the ID after the return: got %+v and %v, want a duplicate of offset %d", got, err, original.Offset)
		}
	})
}
