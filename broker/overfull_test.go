package broker_test

import (
	"errors"
	"strings"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/internal/base/statemem"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// A release without a memory budget could fill most of a broker's memory with state.
func TestBrokerServesStateThatFillsMostOfItsMemory(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		const keys = 11 * keysPerMiB // 69% of tinyMemory
		n := addMember(newCluster(t), "a", withMemory(highMemory)).Start()
		durabilities := []string{"Durable", "Quorum"}
		for _, d := range durabilities {
			createStream(t, n, cacheSpec(strings.ToLower(d), d, 1))
			createStream(t, n, admin.StreamSpec{Name: named("s-" + strings.ToLower(d)), Durability: d})
			putKeys(t, n.Client().Cache("default", strings.ToLower(d)), 0, keys/2)
		}
		n.PowerOff()
		n.Config.Limits.MemoryBytes = tinyMemory
		n.Start()
		ctx := t.Context()
		for _, d := range durabilities {
			name, cl := strings.ToLower(d), n.Client()
			cache := cl.Cache("default", name)
			putKeys(t, cache, 0, 20)
			expectKeys(t, cache, keys/2)
			_, _, err := cache.Delete(ctx, "0")
			testkit.Must(t, err)
			_, err = cache.Put(ctx, "new", []byte("v"), 0)
			expectReason(t, err, stream.ReasonMemoryFull)

			sub, err := cl.Subscribe(ctx, streamOf("s-"+name), client.SubscribeConfig{NoReconnect: true})
			testkit.Must(t, err)
			for range 100 {
				_, err := cl.Publish(ctx, streamOf("s-"+name), client.Message{Payload: make([]byte, 16<<10)})
				testkit.Must(t, err)
				if e, err := sub.Next(ctx); err != nil || e.Gap != 0 {
					t.Fatalf("gap of %d records: %v", e.Gap, err)
				}
			}
		}
		if rings := n.Broker().Env().Memory.Used(memory.Rings); rings > tinyMemory/20 {
			t.Errorf("the rings use %d bytes", rings)
		}
	})
}

func TestEstablishedConnectionWorksWhileNewOnesAreRefused(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		n := newCluster(t).AddStandalone("core", withMemory(tinyMemory)).Start()
		createStream(t, n, cacheSpec("c", "Durable", 1))
		createStream(t, n, admin.StreamSpec{Name: named("s"), Durability: "Durable"})
		putKeys(t, n.Client().Cache("default", "c"), 0, 2)
		ctx, cl, budget := t.Context(), n.Client(), n.Broker().Env().Memory
		budget.Charge(memory.Connections, budget.LimitFor(memory.Connections)-budget.Used(memory.Connections))
		if budget.Admit(memory.Connections, 1) == nil {
			t.Fatal("a new connection would be admitted")
		}
		cache := cl.Cache("default", "c")
		putKeys(t, cache, 0, 2)
		expectKeys(t, cache, 2)
		_, _, deleteErr := cache.Delete(ctx, "0")
		_, publishErr := cl.Publish(ctx, streamOf("s"), client.Message{Payload: []byte("x")})
		testkit.Must(t, errors.Join(deleteErr, publishErr))
	})
}

func TestForcedRecoveryFailsWhileStateDoesNotFit(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, durability := range []string{"Durable", "Quorum"} {
		t.Run(durability, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				const keys = 13 * keysPerMiB
				m := startSurvivor(t, withMemory(highMemory))
				createStream(t, m, cacheSpec("c", durability, 1))
				putKeys(t, m.Client().Cache("default", "c"), 0, keys)
				m.Stop()
				m.Config.Limits.MemoryBytes = tinyMemory
				if err := m.TryStart(testWait); !statemem.NotLoaded(err) || !strings.Contains(err.Error(), "raise the broker's memory limit") {
					t.Fatalf("start: %v", err)
				}
				m.Config.Limits.MemoryBytes = highMemory
				awaitRecovered(t, m.Start())
				cache := m.Client().Cache("default", "c")
				expectKeys(t, cache, keys)
				if version := putKey(t, cache, "k", "v"); version < seglog.MinGapEnd {
					t.Errorf("version %d may have been used by a lost broker", version)
				}
			})
		})
	}
}
