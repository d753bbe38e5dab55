package service

import (
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/stream"
)

func TestWaitingRequestsAreLimitedByMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &Service{Config: Config{Memory: memory.New(128<<20, nil)}}
		svc.shareMemory()
		full := &Budget{limit: 1}
		full.TryAcquire(1)
		results := make(chan *stream.Error, 3)
		for range cap(results) {
			go func() {
				s := Session{svc: svc, Wait: WaitBudget{limit: time.Second, blocked: &svc.blocked, received: 15 << 20}}
				full.acquire(1, &s.Wait)
				results <- s.waitError(&stream.Error{Reason: "timeout"})
			}()
		}
		synctest.Wait()
		if n := svc.Memory.Used(memory.Ingress); n < 30<<20 || n > 32<<20 {
			t.Errorf("two waiting requests of 15 MiB are charged %d bytes", n)
		}
		for _, want := range []string{stream.ReasonMemoryFull, "timeout", "timeout"} {
			if e := <-results; e.Reason != want {
				t.Errorf("got %v, want %s", e, want)
			}
		}
		if n := svc.Memory.Used(memory.Ingress); n > 2*chargeStep {
			t.Errorf("%d bytes remain charged", n)
		}
	})
}

func TestBudgetShrinksWhileMemoryIsExhausted(t *testing.T) {
	m, b := memory.New(64<<20, nil), &Budget{limit: 8 << 20}
	b.chargeTo(m, memory.Ingress)
	m.Charge(memory.State, 100<<20)
	if !b.TryAcquire(2<<20) || b.TryAcquire(2<<20) {
		t.Error("an exhausted broker must admit exactly one large request")
	}
	if m.Release(memory.State, 100<<20); !b.TryAcquire(2 << 20) {
		t.Error("the limit did not recover")
	}
}

func TestWaitingRequestsOfOneTenantLeaveCapacity(t *testing.T) {
	svc := &Service{Config: Config{Memory: memory.New(300<<20, nil)}}
	svc.shareMemory()
	waitUntilRefused := func(name string, size int64) (n int) {
		home := svc.newTenant(name, TenantLimit{})
		for (&WaitBudget{blocked: &svc.blocked, tenantBlocked: &home.blocked, received: size}).block() {
			n++
		}
		return n
	}
	if n := waitUntilRefused("large", 10<<20); n != 3 {
		t.Errorf("%d large requests of one tenant wait, want half of the limit", n)
	}
	if n := waitUntilRefused("small", 1<<10); n < 500 || n > 600 {
		t.Errorf("%d small requests of another tenant wait, want as many as fill the memory budget", n)
	}
}
