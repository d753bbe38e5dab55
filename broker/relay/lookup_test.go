package relay

import (
	"testing"
)

func TestConcurrentLookupBoundaries(t *testing.T) {
	for _, c := range []struct {
		total, tenant int
		allowed       bool
	}{{255, 63, true}, {256, 0, false}, {64, 64, false}} {
		r := &Relay{lookupsInFlight: c.total, tenantLookups: map[string]int{"t": c.tenant}}
		if err := r.admitLookup("t"); (err == nil) != c.allowed {
			t.Errorf("%+v: got error %v", c, err)
		}
	}
}
