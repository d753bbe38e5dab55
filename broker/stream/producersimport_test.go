package stream

import "testing"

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

func TestLargeProducerExportForgetsNoProducer(t *testing.T) {
	limit := len(exportedTable()) - 1
	b, err := shrinkProducers(exportedTable(), limit)
	if invalid := (Import{Producers: b, ProducersAt: 300}).CheckProducers(); err != nil || invalid != nil || len(b) > limit {
		t.Fatalf("shrink: got %d bytes, %v and %v, want at most %d valid bytes", len(b), err, invalid, limit)
	}
	if got, _ := parseProducerTable(b); got.byID[1].next != 150 || len(got.records) != 150 || len(got.tombstones) != 150 {
		t.Errorf("shrink to %d bytes: got %+v, want every producer and tombstone", limit, got)
	}
	if got, err := shrinkProducers(exportedTable(), len(b)-1); err == nil {
		t.Errorf("shrink below %d bytes: got %d bytes, want an error", len(b), len(got))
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
