package catalog

import (
	"os"
	"strings"
	"testing"
)

// postgresSpec returns the spec of a Postgres stream.
func postgresSpec() StreamSpec {
	return StreamSpec{Name: name("paid"), Durability: Postgres, Database: Database{DSNFile: "shop", Stream: "shop_paid"}}
}

// Exactly the commands with Postgres streams are encoded in version 3, because earlier releases cannot serve
// them.
func TestCommandsGoldenOfVersion3(t *testing.T) {
	entry := Entry{Spec: postgresSpec().Normalized(), Incarnation: incarnation(1), CreatedAt: epoch, Owner: ownerA}
	seen := golden(t, "testdata/commands-v3.jsonl", 3, []Command{
		ImportStreams{Entries: []Entry{*entry.withShards(1)}},
		CreateStream{Spec: postgresSpec().Normalized(), Incarnation: incarnation(1), RequestID: "r", Owner: ownerA, Places: []ShardPlace{{}}},
	})
	if len(seen) != 2 {
		t.Errorf("%d of 2 commands are in the golden file", len(seen))
	}
}

// A file has version 4 while it contains a Postgres stream, so a release that would drop its settings cannot
// open it.
func TestGoldenOfVersion4(t *testing.T) {
	const golden = "testdata/catalog-v4.json"
	cfg := testConfig(t)
	c := sample(t, cfg)
	if _, _, err := c.CreateFor(ownerA, postgresSpec(), "request-2"); err != nil {
		t.Fatal(err)
	}
	goldenFile(t, golden, cfg, c)
	if e, err := open(t, Config{Path: golden}).Get(name("paid")); err != nil || e.Spec.Database != postgresSpec().Database || e.Owner != ownerA {
		t.Errorf("read %+v, %v", e, err)
	}
	if _, err := c.Delete(name("paid"), []uint64{7}); err != nil {
		t.Fatal(err)
	}
	isVersion1(t, cfg)
}

func TestGoldenClusterOfVersion4(t *testing.T) {
	const golden = "testdata/catalog-v4-cluster.json"
	c := bootstrapCluster(t, 3)
	c.create("orders", Quorum, inGroup(1))
	c.do(CreateStream{Spec: postgresSpec(), Incarnation: incarnation(99), RequestID: "r-paid", Places: []ShardPlace{{}}})
	goldenCluster(t, golden, c.state)
}

// Every released version can be read, and a file that declares the wrong version is rejected.
func TestEveryVersionIsRead(t *testing.T) {
	for file, version := range map[string]string{
		"catalog-v1.json": "1", "catalog-v2.json": "2", "catalog-v3.json": "3", "catalog-v3-cluster.json": "3",
		"catalog-v4.json": "4", "catalog-v4-cluster.json": "4", "catalog-v5.json": "5", "catalog-v5-cluster.json": "5",
	} {
		data, err := os.ReadFile("testdata/" + file)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := DecodeState(file, data); err != nil {
			t.Errorf("%s: %v", file, err)
		}
		for _, other := range []string{"1", "2", "3", "4", "5", "6"} {
			if other == version {
				continue
			}
			text := strings.Replace(string(data), `"version":`+version, `"version":`+other, 1)
			if _, err := DecodeState(file, []byte(text)); err == nil {
				t.Errorf("%s as version %s was read", file, other)
			}
		}
	}
	for file, version := range map[string]int{"commands-v1.jsonl": 1, "commands-v2.jsonl": 2, "commands-v3.jsonl": 3, "commands-v4.jsonl": 4} {
		data, err := os.ReadFile("testdata/" + file)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(data)) {
			cmd, _, err := DecodeCommand([]byte(strings.TrimSpace(line)))
			if err != nil || CommandVersion(cmd) != version {
				t.Errorf("%s: %.60s: %v, version %d", file, line, err, CommandVersion(cmd))
			}
		}
	}
}
