package cluster

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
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

func TestBrokerWarnsBeforeItAbandonsLostShards(t *testing.T) {
	withVolumeEnv(t, func(t *testing.T, e *volumeEnv) {
		e.z.Stop()
		_, err := e.a.Admin().UpdateStream(t.Context(), brokertest.Named("s"), admin.StreamChange{Shards: new(uint32(2))})
		if want := "a lost shard cannot return"; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("add a shard while its broker is down: got %v, want an error with %q", err, want)
		}
		e.startOn(nil)
		ctx, api, name, incarnation := t.Context(), e.z.Admin(), brokertest.Named("s"), e.entry("s").Incarnation
		wantWarning := func(change string) {
			t.Helper()
			line := regexp.MustCompile("lost shards cannot return.*felix export.*default/s shards=.0. change=.?" + change)
			if !line.MatchString(e.logged()) {
				t.Errorf("log of z: got no line that matches %q", line)
			}
			e.mu.Lock()
			defer e.mu.Unlock()
			e.log.Reset()
		}
		updated, err := api.UpdateStream(ctx, name, admin.StreamChange{Shards: new(uint32(2))})
		if want := "the lost shards [0] can no longer return"; err != nil || !strings.Contains(strings.Join(updated.Warnings, ";"), want) {
			t.Errorf("add a shard: got %q and %v, want a warning with %q", updated.Warnings, err, want)
		}
		wantWarning("added shards")

		demoted, err := api.DemoteStream(ctx, name, admin.DemoteRequest{Incarnation: incarnation, Successor: strings.Repeat("a", len(incarnation)), Force: true})
		testkit.Must(t, err)
		wantWarning("promotion or demotion")
		_, err = api.PromoteStream(ctx, name, admin.PromoteRequest{Incarnation: incarnation, Epoch: demoted.Stream.Mirror.Epoch, Force: true})
		testkit.Must(t, err)
		wantWarning("promotion or demotion")

		testkit.Must(t, api.DeleteStream(ctx, name))
		wantWarning("deletion")
	})
}

// The addition was accepted before the loss, so its caller has not given up the shard.
func TestPendingAdditionDoesNotAbandonALostShard(t *testing.T) {
	t.Parallel()
	for name, steps := range map[string][]catalog.EpochAction{
		"interrupted": {catalog.BeginSealing},
		"postponed":   {catalog.BeginSealing, catalog.PostponeAddition},
	} {
		t.Run(name, func(t *testing.T) {
			withVolumeEnv(t, func(t *testing.T, e *volumeEnv) {
				intact := e.startOn(nil)
				for _, action := range steps {
					s := e.entry("s")
					step := catalog.EpochStep{Action: action, Epoch: s.Epochs.Current(), Adding: &catalog.Change{Shards: new(uint32(2))}}
					testkit.Must(t, parts.Of(e.a.Broker()).Streams.Step(t.Context(), s, catalog.Condition{}, step))
				}
				testkit.Eventually(t, "the addition ends", func() bool { return e.entry("s").Epochs.Adding == nil })
				if got := e.entry("s").Spec.Shards; got != 1 {
					t.Fatalf("shard count: got %d, want 1", got)
				}
				e.startOn(intact)
				e.wantServed("s", volumeRecords)
			})
		})
	}
}
