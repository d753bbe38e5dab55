package statemem

import (
	"errors"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/testkit"
)

// fill stores entries of 1 KiB in a table until one is refused, and returns their memory.
func fill(a *Account, table shardstate.Table) (int64, error) {
	var s *shardstate.State
	for key := 0; ; key++ {
		c := shardstate.Change{Table: table, Key: strconv.Itoa(key), Entry: shardstate.Entry{Value: make([]byte, 1<<10)}}
		need := shardstate.EntryMemory(len(c.Key), len(c.Value))
		if _, err := a.reserve(need, false); err != nil {
			return s.Memory(), err
		}
		b := s.Begin()
		b.Load(c)
		s = b.Finish()
		a.Set(s)
		a.Done(need)
	}
}

func TestFullStreamLeavesMemoryForOthers(t *testing.T) {
	p, budget := newPool()
	limit := budget.StoredLimit()
	got, err := fill(p.NewAccount(Owner{"t", "t/n/ids"}), shardstate.TableMessageIDs)
	if got < limit-2<<10 || got > limit {
		t.Errorf("a single stream stored %d bytes, want the common limit of %d", got, limit)
	}
	if text := err.Error(); !strings.Contains(text, "message IDs 4.0 MiB") || strings.Contains(text, "delete keys") {
		t.Errorf("refusal: got %q, want only the size and remedy of message IDs", text)
	}
	if got, _ := fill(p.NewAccount(Owner{"t", "t/n/ids"}), shardstate.TableMessageIDs); got != 0 {
		t.Errorf("another shard of the full stream stored %d bytes, want 0", got)
	}
	if got, _ := fill(p.NewAccount(Owner{"t", "t/n/c"}), shardstate.TableCache); got < limit/8 {
		t.Errorf("another stream stored %d bytes, want at least %d", got, limit/8)
	}
}

func TestFullTenantLeavesMemoryForOthers(t *testing.T) {
	p, budget := newPool()
	for i := range 100 {
		_, err := fill(p.NewAccount(Owner{"large", "large/n/" + strconv.Itoa(i)}), shardstate.TableCache)
		if _, ok := errors.AsType[*FullError](err); !ok {
			t.Fatalf("fill stream %d: got %v, want a FullError", i, err)
		}
	}
	got, err := fill(p.NewAccount(Owner{"small", "small/n/s"}), shardstate.TableCommits)
	if want := budget.StoredLimit() / 20; got < want {
		t.Errorf("another tenant stored %d bytes, want at least %d", got, want)
	}
	if strings.Contains(err.Error(), "large") {
		t.Errorf("the refusal names another tenant: %v", err)
	}
}

func TestOwnersAndKindsAddUpToTheCharge(t *testing.T) {
	p, budget := newPool()
	r, accounts := testkit.Rand(t), make([]*Account, 8)
	for step := range 200 {
		i, tenant := r.IntN(len(accounts)), strconv.Itoa(r.IntN(3))
		accounts[i].Close()
		accounts[i] = p.NewAccount(Owner{tenant, tenant + "/n/" + strconv.Itoa(r.IntN(3))})
		_, _ = fill(accounts[i], shardstate.Table(r.IntN(int(shardstate.Tables)))) // always ends with a refusal
		used := budget.Used(memory.State)
		if most := budget.StoredLimit() + Reserve(budget.StoredLimit()); used > most {
			t.Fatalf("step %d: %d bytes are charged, want at most %d", step, used, most)
		}
		streams, tenants := p.Owners()
		var sums [3]int64
		for j, sizes := range []map[string]int64{streams, tenants, p.Kinds()} {
			for _, n := range sizes {
				sums[j] += n
			}
		}
		if diff := cmp.Diff([3]int64{used, used, used}, sums); diff != "" {
			t.Fatalf("step %d: sums by stream, tenant and kind (-want +got):\n%s", step, diff)
		}
	}
	for _, a := range accounts {
		a.Close()
		a.Close()
		a.CanGrow(1)
	}
	if n := len(p.streams.byName) + len(p.tenants.byName); n != 0 {
		t.Errorf("after closing all accounts: %d owners remain, want 0", n)
	}
}

func TestBrokerOfEarlierReleaseHasNoReserve(t *testing.T) {
	if u := (Usage{Used: 100 << 20, Limit: 100 << 20}); u.Admits(Demand{Need: 1}) {
		t.Errorf("%+v admits a byte, want a refusal", u)
	}
}
