package catalog

import (
	"bytes"
	"errors"
	"os"
	"strconv"
	"testing"

	"felix.dev/felix/broker/wire"
)

func cacheSpec() StreamSpec {
	n := name("s")
	return StreamSpec{Name: CacheName(n.Tenant, n.Namespace, n.Stream)}.Normalized()
}

func TestCommandsGoldenOfVersion6(t *testing.T) {
	entry := Entry{Spec: cacheSpec(), Incarnation: incarnation(1), CreatedAt: epoch}
	golden(t, "testdata/commands-v6.jsonl", VersionShardState, []Command{
		ImportStreams{Entries: []Entry{*entry.withShards(1)}},
		CreateStream{Spec: cacheSpec(), Incarnation: incarnation(1)},
		CreateStream{Spec: StreamSpec{Name: name("s"), Compression: CompressionZstd}.Normalized(), Incarnation: incarnation(1)},
		UpdateStream{Name: name("s"), Change: Change{Compression: new(CompressionNone)}},
		UpdateStream{Name: cacheSpec().Name, Change: Change{Cache: &CacheLimits{MaxBytes: 1 << 20}}},
	})
}

func TestFileVersion7OnlyWhileNeeded(t *testing.T) {
	const golden = "testdata/catalog-v7.json"
	cfg := testConfig(t)
	c := sample(t, cfg)
	specs := []StreamSpec{cacheSpec(), {Name: name("s"), Compression: CompressionZstd}}
	for _, spec := range specs {
		if _, created, err := c.Create(spec, ""); err != nil || !created {
			t.Fatal(created, err)
		}
	}
	goldenFile(t, golden, cfg, c)
	for _, spec := range specs {
		if e, err := open(t, Config{Path: golden}).Get(spec.Name); err != nil || e.Spec != spec.Normalized() {
			t.Errorf("read %+v, %v", e, err)
		}
	}
	_, err := c.Update(name("s"), Change{Compression: new(CompressionNone)})
	_, deleteErr := c.Delete(cacheSpec().Name, []uint64{0})
	if err := errors.Join(err, deleteErr); err != nil {
		t.Fatal(err)
	}
	isVersion1(t, cfg)
}

func TestFirstCacheRaisesVersionOfJournaledFile(t *testing.T) {
	cfg := testConfig(t)
	c := open(t, cfg)
	for i := range journalThreshold {
		if _, _, err := c.Create(StreamSpec{Name: name(strconv.Itoa(i))}, ""); err != nil {
			t.Fatal(err)
		}
	}
	if _, _, err := c.Create(cacheSpec(), ""); err != nil {
		t.Fatal(err)
	}
	if data, err := os.ReadFile(cfg.Path); err != nil || !bytes.Contains(data, []byte(`"version":7`)) {
		t.Errorf("file begins with %.60s, %v", data, err)
	}
}

func TestCacheValidation(t *testing.T) {
	for what, change := range map[string]func(*StreamSpec){
		"empty name":   func(s *StreamSpec) { s.Name.Stream = cachePrefix },
		"prefix twice": func(s *StreamSpec) { s.Name.Stream = cachePrefix + s.Name.Stream },
		"stream name":  func(s *StreamSpec) { s.Name.Stream = "s" },
		"memory":       func(s *StreamSpec) { s.Durability = Memory },
		"retention":    func(s *StreamSpec) { s.Retention.MaxBytes = 1 << 30 },
		"routing":      func(s *StreamSpec) { s.Routing = wire.RoutingJump },
		"too large":    func(s *StreamSpec) { s.Cache.MaxBytes = MaxCacheShardBytes + 1 },
		"history":      func(s *StreamSpec) { s.Cache.HistoryBytes = -1 },
	} {
		spec := cacheSpec()
		if change(&spec); spec.Validate() == nil {
			t.Errorf("%s: accepted", what)
		}
	}
	if cacheSpec().Name.Validate() == nil {
		t.Error("a cache's entry name is valid as a stream name")
	}
	c := open(t, testConfig(t))
	if _, _, err := c.Create(cacheSpec(), ""); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Update(cacheSpec().Name, Change{Shards: new(uint32(2))}); err == nil {
		t.Error("added a shard to a cache")
	}
}
