package stream

import (
	"slices"
	"testing"
)

// exportedTable returns the producers of a log that ends at offset 300.
func exportedTable() []byte {
	ps := newProducers()
	ps.expires = true
	for i := range uint64(150) {
		ps.record(1, i, batchInfo{offset: 2 * i, count: 1})
		ps.recordNumbered(i, 0, batchInfo{offset: 2*i + 1, count: 1})
		ps.tombstones = append(ps.tombstones, 1000+i)
	}
	return ps.snapshot()
}

func TestLargeProducerExportRetainsTheNewest(t *testing.T) {
	for _, limit := range []int{len(exportedTable()) - 1, 500} {
		b, err := shrinkProducers(exportedTable(), limit)
		if invalid := (Import{Producers: b, ProducersAt: 300}).CheckProducers(); err != nil || invalid != nil || len(b) > limit {
			t.Fatalf("shrink: got %d bytes, %v and %v, want at most %d valid bytes", len(b), err, invalid, limit)
		}
		got, _ := parseProducerTable(b)
		if got.byID[1].next != 150 || got.records[149].n == 0 || !slices.Contains(got.tombstones, 1149) || limit > 500 && len(got.records) != 150 {
			t.Errorf("shrink to %d bytes: got %+v, want the newest entries", limit, got)
		}
	}
}

func TestInvalidProducerImports(t *testing.T) {
	for name, in := range map[string]Import{
		"no table":              {},
		"a batch after the end": {Producers: exportedTable(), ProducersAt: 299},
		"a trailing byte":       {Producers: append(exportedTable(), 0), ProducersAt: 300},
		"too many bytes":        {Producers: make([]byte, maxProducerExport+1)},
	} {
		if in.CheckProducers() == nil {
			t.Errorf("check an import with %s: got nil, want an error", name)
		}
	}
}
