package storage

import (
	"errors"
	"strings"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/internal/base/statemem"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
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
		const keys = 11 * brokertest.KeysPerMiB // 69% of TinyMemory
		n := brokertest.AddMember(brokertest.NewCluster(t), "a", brokertest.WithMemory(brokertest.HighMemory)).Start()
		durabilities := []string{"Durable", "Quorum"}
		for _, d := range durabilities {
			brokertest.CreateStream(t, n, brokertest.CacheSpec(strings.ToLower(d), d, 1))
			brokertest.CreateStream(t, n, admin.StreamSpec{Name: brokertest.Named("s-" + strings.ToLower(d)), Durability: d})
			putKeys(t, n.Client().Cache("default", strings.ToLower(d)), 0, keys/2)
		}
		n.PowerOff()
		n.Config.Limits.MemoryBytes = brokertest.TinyMemory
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
			brokertest.ExpectReason(t, err, stream.ReasonMemoryFull)

			sub, err := cl.Subscribe(ctx, brokertest.StreamOf("s-"+name), client.SubscribeConfig{NoReconnect: true})
			testkit.Must(t, err)
			for range 100 {
				_, err := cl.Publish(ctx, brokertest.StreamOf("s-"+name), client.Message{Payload: make([]byte, 16<<10)})
				testkit.Must(t, err)
				if e, err := sub.Next(ctx); err != nil || e.Gap != 0 {
					t.Fatalf("gap of %d records: %v", e.Gap, err)
				}
			}
		}
		if rings := parts.Of(n.Broker()).Env.Memory.Used(memory.Rings); rings > brokertest.TinyMemory/20 {
			t.Errorf("the rings use %d bytes", rings)
		}
	})
}

func TestEstablishedConnectionWorksWhileNewOnesAreRefused(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		n := brokertest.NewCluster(t).AddStandalone("core", brokertest.WithMemory(brokertest.TinyMemory)).Start()
		brokertest.CreateStream(t, n, brokertest.CacheSpec("c", "Durable", 1))
		brokertest.CreateStream(t, n, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Durable"})
		putKeys(t, n.Client().Cache("default", "c"), 0, 2)
		ctx, cl, budget := t.Context(), n.Client(), parts.Of(n.Broker()).Env.Memory
		budget.Charge(memory.Connections, budget.LimitFor(memory.Connections)-budget.Used(memory.Connections))
		if budget.Admit(memory.Connections, 1) == nil {
			t.Fatal("a new connection would be admitted")
		}
		cache := cl.Cache("default", "c")
		putKeys(t, cache, 0, 2)
		expectKeys(t, cache, 2)
		_, _, deleteErr := cache.Delete(ctx, "0")
		_, publishErr := cl.Publish(ctx, brokertest.StreamOf("s"), client.Message{Payload: []byte("x")})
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
				const keys = 13 * brokertest.KeysPerMiB
				m := brokertest.StartSurvivor(t, brokertest.WithMemory(brokertest.HighMemory))
				brokertest.CreateStream(t, m, brokertest.CacheSpec("c", durability, 1))
				putKeys(t, m.Client().Cache("default", "c"), 0, keys)
				m.Stop()
				m.Config.Limits.MemoryBytes = brokertest.TinyMemory
				if err := m.TryStart(testkit.Timeout); !statemem.NotLoaded(err) || !strings.Contains(err.Error(), "raise the broker's memory limit") {
					t.Fatalf("start: %v", err)
				}
				m.Config.Limits.MemoryBytes = brokertest.HighMemory
				brokertest.AwaitRecovered(t, m.Start())
				cache := m.Client().Cache("default", "c")
				expectKeys(t, cache, keys)
				if version := brokertest.PutKey(t, cache, "k", "v"); version < seglog.MinGapEnd {
					t.Errorf("version %d may have been used by a lost broker", version)
				}
			})
		})
	}
}
