package kafka

import (
	"errors"
	"testing"
	"time"

	"felix.dev/felix/broker/catalog"
)

func TestLagChangeConflictsWithDisabledCompaction(t *testing.T) {
	before := catalog.StreamSpec{Compaction: catalog.Compaction{Enabled: true}}.Normalized()
	after, disabled := before, before
	after.Compaction.MinLag, disabled.Compaction.Enabled = time.Hour, false
	if err := changeBetween(&before, &after, catalog.Condition{}).If.Holds(&catalog.Entry{Spec: disabled}); !errors.Is(err, catalog.ErrConflict) {
		t.Errorf("set a lag after compaction was disabled: got %v, want %v", err, catalog.ErrConflict)
	}
}
