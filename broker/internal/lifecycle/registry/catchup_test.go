package registry

import (
	"testing"

	"felix.dev/felix/broker/catalog"
)

func TestStreamBeingDeletedIsNotStored(t *testing.T) {
	for _, deleting := range []bool{false, true} {
		var r Registry
		r.byName.Store(catalog.Name{}, &Stream{Entry: &catalog.Entry{Deleting: deleting}})
		if got := r.AnyStored(func(*catalog.Entry) bool { return true }); got == deleting {
			t.Errorf("AnyStored with Deleting = %t: got %t, want %t", deleting, got, !deleting)
		}
	}
}
