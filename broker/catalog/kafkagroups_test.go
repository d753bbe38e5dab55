package catalog

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"felix.dev/felix/internal/testkit"
)

func kafkaGroup(tenant string, n, size int) KafkaGroup {
	return KafkaGroup{Tenant: tenant, Key: fmt.Append(nil, "n/", n), Data: append([]byte(nil), make([]byte, size)...)}
}

func TestKafkaGroupsSurviveReopening(t *testing.T) {
	cfg := testConfig(t)
	c, err := Open(cfg)
	testkit.Must(t, err)
	if c.StoreKafkaGroups(StoreKafkaGroups{[]KafkaGroup{kafkaGroup("t", 1, 1)}}) == nil {
		t.Fatal("stored a group before the finalization")
	}
	testkit.Must(t, c.Finalize(7))
	for _, g := range []KafkaGroup{kafkaGroup("t", 1, 1), kafkaGroup("t", 2, 200<<10), kafkaGroup("t", 1, 2), kafkaGroup("t", 2, 0)} {
		testkit.Must(t, c.StoreKafkaGroups(StoreKafkaGroups{[]KafkaGroup{g}}))
		reopened, err := Open(cfg)
		testkit.Must(t, err)
		if st := reopened.State(); st.HasKafkaGroup(g) != (g.Data != nil) || !reflect.DeepEqual(st.kafkaGroups, c.State().kafkaGroups) {
			t.Fatalf("the change of %s to %d bytes was lost", g.Key, len(g.Data))
		}
	}
	if c.journal.seq != 2 {
		t.Errorf("the journal has %d records, want the last two changes", c.journal.seq)
	}
}

func TestKafkaGroupLimitsAndRecovery(t *testing.T) {
	st := New()
	apply := func(cmd Command) {
		var r Result
		st, r = st.Apply(st.Index()+1, cmd, epoch)
		testkit.Must(t, r.Err)
	}
	want := func(after string, groups int) {
		if got := len(slices.Collect(st.KafkaGroups())); got != groups {
			t.Fatalf("%d groups after %s, want %d", got, after, groups)
		}
	}
	apply(FoundCluster{Cluster: "c1", Founder: member(1)})
	apply(Finalize{Version: 7})
	for i, tenant := range []string{"a", "b", "c"} {
		for n := range 17 {
			apply(StoreKafkaGroups{[]KafkaGroup{kafkaGroup(tenant, n, 250<<10)}})
		}
		want("tenant "+tenant, min(16*(i+1), 32))
	}
	apply(StoreKafkaGroups{[]KafkaGroup{kafkaGroup("c", 0, MaxKafkaGroupBytes)}})
	want("a group outgrew its limit", 31)
	if st.Version() != 2 {
		t.Errorf("Kafka groups raised the version to %d", st.Version())
	}
	apply(RecoverCluster{Cluster: "c2", Survivor: "n1"})
	want("a forced recovery", 0)
}

func TestTenantsGetEqualSharesOfAFullKafkaStore(t *testing.T) {
	st := New()
	apply := func(cmd Command) {
		var r Result
		st, r = st.Apply(st.Index()+1, cmd, epoch)
		testkit.Must(t, r.Err)
	}
	store := func(tenant string, groups, size int, want map[string]int) {
		t.Helper()
		for n := range groups {
			before := st.kafkaGroups
			apply(StoreKafkaGroups{[]KafkaGroup{kafkaGroup(tenant, n, size)}})
			if st.kafkaGroups.bytes > maxKafkaBytes || before.with(st.kafkaGroups.changes(before)...).bytes != st.kafkaGroups.bytes {
				t.Fatalf("the store has %d bytes, which exceeds the limit or differs from its journal", st.kafkaGroups.bytes)
			}
		}
		got := make(map[string]int)
		for g := range st.KafkaGroups() {
			got[g.Tenant]++
		}
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("after tenant %s, the groups are %v, want %v", tenant, got, want)
		}
	}
	apply(FoundCluster{Cluster: "c1", Founder: member(1)})
	apply(Finalize{Version: 7})
	const large = 255 << 10
	store("a", 20, large, map[string]int{"a": 16})
	store("a-b", 20, large, map[string]int{"a": 16, "a-b": 16})
	store("small", 10, 10<<10, map[string]int{"a": 16, "a-b": 15, "small": 10})
	store("c", 20, large, map[string]int{"a": 10, "a-b": 10, "c": 11, "small": 10})
	store("a", 20, large, map[string]int{"a": 10, "a-b": 10, "c": 11, "small": 10})
}
