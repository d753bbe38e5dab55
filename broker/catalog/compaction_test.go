package catalog

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

func TestStorageSettingsRequireVersion8(t *testing.T) {
	compaction := Compaction{Enabled: true, MinLag: time.Second, MaxLag: time.Hour}
	compacted := StreamSpec{Name: name("s"), Compaction: compaction}.Normalized()
	compressed := StreamSpec{Name: name("s"), StorageCompression: CompressionZstd}.Normalized()
	commands := []Command{
		ImportStreams{Entries: []Entry{*(&Entry{Spec: compacted, Incarnation: incarnation(1), CreatedAt: epoch}).withShards(1)}},
		CreateStream{Spec: compacted, Incarnation: incarnation(1)},
		CreateStream{Spec: compressed, Incarnation: incarnation(1)},
		UpdateStream{Name: name("s"), Change: Change{Compaction: &compaction}},
		UpdateStream{Name: name("s"), Change: Change{StorageCompression: new(CompressionNone)}},
		UpdateStream{Name: name("s"), Change: Change{IgnoreFormerShards: true}},
		UpdateStream{Name: name("s"), Change: Change{MarkCompacted: true}},
		UpdateStream{Name: name("s"), Change: Change{If: Condition{Compaction: &Compaction{OptOut: true}}}},
		SealStream{Name: name("s"), If: Condition{Compaction: &Compaction{}}},
		ImportStreams{Entries: []Entry{*(&Entry{Spec: StreamSpec{Name: name("s")}.Normalized(), Incarnation: incarnation(1), CreatedAt: epoch, wasCompacted: true}).withShards(1)}},
	}
	golden(t, "testdata/commands-v8-compaction.jsonl", 8, commands)
	for _, cmd := range commands {
		if got := Requires(cmd); got != capability.Compaction && got != capability.CompressedBatches {
			t.Errorf("Requires(%+v): got %s, want compaction or storage compression", cmd, got)
		}
	}
}

func TestInvalidStorageSettings(t *testing.T) {
	for want, spec := range map[string]StreamSpec{
		"must be none or zstd":         {StorageCompression: "lz4"},
		"storage compression requires": {Durability: Memory, StorageCompression: CompressionZstd},
		"compaction requires":          {Durability: Postgres, Compaction: Compaction{Enabled: true}},
		"must not be negative":         {Compaction: Compaction{TombstoneLifetime: -1}},
		"at least the minimum lag":     {Compaction: Compaction{MinLag: time.Hour, MaxLag: time.Second}},
	} {
		spec.Name = name("s")
		if err := spec.Validate(); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("validate %+v: got %v, want %q", spec, err, want)
		}
	}
}

func TestCompactionWithAddedShardsRequiresIgnoreFormerShards(t *testing.T) {
	const accepted = "<nil>"
	on, two, addition := &Compaction{Enabled: true}, new(uint32(2)), &wire.ShardAddition{From: 1, To: 2}
	enable, grow := Change{Compaction: on}, Change{Shards: two, Addition: addition}
	begin := Change{Step: &EpochStep{Action: BeginSealing, Epoch: 1, Adding: &Change{Shards: two}}}
	for title, tt := range map[string]struct {
		first, second Change
		want          string
	}{
		"add shards":            {enable, grow, "cannot add shards"},
		"begin to add shards":   {enable, begin, "cannot add shards"},
		"both at once":          {Change{}, Change{Shards: two, Compaction: on}, "cannot add shards"},
		"enable afterwards":     {grow, enable, "shards were added"},
		"enable meanwhile":      {begin, enable, "while shards are being added"},
		"disable and add":       {enable, Change{Shards: two, Compaction: &Compaction{}}, accepted},
		"add as Kafka":          {enable, Change{Shards: two, IgnoreFormerShards: true}, accepted},
		"set a lag after Kafka": {Change{Shards: two, Addition: addition, Compaction: on, IgnoreFormerShards: true}, Change{Compaction: &Compaction{Enabled: true, MinLag: 1}}, accepted},
	} {
		c := open(t, testConfig(t))
		_, _, err := c.Create(StreamSpec{Name: name("s")}, "")
		testkit.Must(t, err)
		_, err = c.Update(name("s"), tt.first)
		testkit.Must(t, err)
		if _, err = c.Update(name("s"), tt.second); !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("%s: got %v, want %q", title, err, tt.want)
		}
	}
}

func TestOnlyNewDeploymentsCompactTopics(t *testing.T) {
	for created, want := range map[int]bool{6: false, 7: false, 8: true} {
		cfg := testConfig(t)
		c := open(t, cfg)
		testkit.Must(t, c.FinalizeNew(created))
		testkit.Must(t, c.Finalize(8))
		_, _, err := c.Create(StreamSpec{Name: name("s")}, "")
		testkit.Must(t, err)
		if got := open(t, cfg).State().CompactsTopics(); got != want {
			t.Errorf("reopen a catalog created at version %d: got CompactsTopics %t, want %t", created, got, want)
		}
	}
}

func TestGoldenFileWithStorageSettings(t *testing.T) {
	cfg := testConfig(t)
	c := sample(t, cfg)
	testkit.Must(t, c.FinalizeNew(8))
	for _, stream := range []string{"enabled", "disabled"} {
		compaction := Compaction{Enabled: true, MinLag: time.Second, MaxLag: time.Hour}
		_, _, err := c.Create(StreamSpec{Name: name(stream), StorageCompression: CompressionZstd, Compaction: compaction}, "")
		testkit.Must(t, err)
	}
	if e, err := c.Update(name("disabled"), Change{Compaction: &Compaction{OptOut: true}}); err != nil || !e.EverCompacted() {
		t.Errorf("disable compaction: got EverCompacted %t, %v; want true", e.EverCompacted(), err)
	}
	goldenFile(t, "testdata/catalog-v9-compaction.json", cfg, c)
}

func TestOutdatedChangeDoesNotEnableCompaction(t *testing.T) {
	c, read := open(t, testConfig(t)), Compaction{Enabled: true}
	_, _, err := c.Create(StreamSpec{Name: name("s"), Compaction: read}, "")
	testkit.Must(t, err)
	_, err = c.Update(name("s"), Change{Compaction: &Compaction{}, If: Condition{Compaction: &read}})
	testkit.Must(t, err)
	for _, owner := range []*Owner{nil, {}} {
		lag := Change{Compaction: &Compaction{Enabled: true, MinLag: 1}, Owner: owner, If: Condition{Compaction: &read}}
		if _, err = c.Update(name("s"), lag); !errors.Is(err, ErrConflict) {
			t.Errorf("set a lag and owner %v after compaction was disabled: got %v, want %v", owner, err, ErrConflict)
		}
	}
}
