package catalog

import (
	"maps"
	"testing"
)

// rejectNewSpec returns the spec of a stream with RejectNew retention.
func rejectNewSpec() StreamSpec {
	return StreamSpec{Name: name("ledger"), Durability: Durable, Retention: Retention{MaxBytes: 1 << 30, OnFull: RejectNew}}
}

// Exactly the commands with RejectNew are encoded in version 4, because earlier releases would drop such a
// stream's oldest records.
func TestCommandsGoldenOfVersion4(t *testing.T) {
	entry := Entry{Spec: rejectNewSpec().Normalized(), Incarnation: incarnation(1), CreatedAt: epoch}
	seen := golden(t, "testdata/commands-v4.jsonl", 4, []Command{
		ImportStreams{Entries: []Entry{*entry.withShards(1)}},
		CreateStream{Spec: rejectNewSpec().Normalized(), Incarnation: incarnation(1), RequestID: "r", Places: []ShardPlace{{Group: 1}}},
		UpdateStream{Name: name("s"), Change: Change{Retention: &Retention{MaxBytes: 5, OnFull: RejectNew}}},
	})
	wantRetentionCommands(t, seen)
}

// wantRetentionCommands verifies that seen has exactly the commands that contain a retention policy.
func wantRetentionCommands(t *testing.T, seen map[Kind]bool) {
	t.Helper()
	want := map[Kind]bool{ImportStreams{}.kind(): true, CreateStream{}.kind(): true, UpdateStream{}.kind(): true}
	if !maps.Equal(seen, want) {
		t.Errorf("the golden file has %v, want %v", seen, want)
	}
}

func TestCommandsWithTheCompactPolicyHaveVersion7(t *testing.T) {
	spec := StreamSpec{Name: name("offsets"), Retention: Retention{Compact: true}}.Normalized()
	entry := Entry{Spec: spec, Incarnation: incarnation(1), CreatedAt: epoch}
	wantRetentionCommands(t, golden(t, "testdata/commands-v7-compact.jsonl", 7, []Command{
		ImportStreams{Entries: []Entry{*entry.withShards(1)}},
		CreateStream{Spec: spec, Incarnation: incarnation(1), Places: []ShardPlace{{Group: 1}}},
		UpdateStream{Name: name("s"), Change: Change{Retention: &spec.Retention}},
	}))
}

// A file has version 5 while a stream uses RejectNew, so a release that would drop the setting cannot open it.
func TestGoldenOfVersion5(t *testing.T) {
	const golden = "testdata/catalog-v5.json"
	cfg := testConfig(t)
	c := sample(t, cfg)
	if _, _, err := c.Create(rejectNewSpec(), "request-2"); err != nil {
		t.Fatal(err)
	}
	goldenFile(t, golden, cfg, c)
	if e, err := open(t, Config{Path: golden}).Get(name("ledger")); err != nil || e.Spec.Retention != rejectNewSpec().Retention {
		t.Errorf("read %+v, %v", e, err)
	}
	if _, err := c.Update(name("ledger"), Change{Retention: &Retention{MaxBytes: 1 << 30}}); err != nil {
		t.Fatal(err)
	}
	isVersion1(t, cfg)
}

func TestGoldenClusterOfVersion5(t *testing.T) {
	const golden = "testdata/catalog-v5-cluster.json"
	c := bootstrapCluster(t, 3)
	c.create("orders", Quorum, inGroup(1))
	spec := rejectNewSpec()
	spec.Durability = Quorum
	c.do(CreateStream{Spec: spec, Incarnation: incarnation(99), RequestID: "r-full", Places: []ShardPlace{{Group: 1}}})
	goldenCluster(t, golden, c.state)
}
