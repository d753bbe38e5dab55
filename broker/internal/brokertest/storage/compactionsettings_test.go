package storage

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/internal/testkit"
)

func TestUnconditionalUpdateCannotUndoCompactionSafeguards(t *testing.T) {
	simulateKeyedStream(t, false, func(t *testing.T, s *sparseStream) {
		const hour = admin.Duration(time.Hour)
		off, optOut := admin.Compaction{}, admin.Compaction{OptOut: true}
		on := admin.Compaction{Enabled: true, TombstoneLifetime: hour}
		lagged := admin.Compaction{Enabled: true, TombstoneLifetime: hour, MinLag: hour}
		lasting := admin.Compaction{Enabled: true, TombstoneLifetime: 2 * hour}
		for _, step := range []struct {
			before, sent, want admin.Compaction
			refused            bool
		}{
			{off, off, optOut, false},
			{optOut, on, optOut, true},
			{off, on, on, false},
			{on, lagged, lagged, false},
			{lagged, on, lagged, true},
			{lasting, on, lasting, true},
			{on, off, optOut, false},
			{off, on, off, true}, // the stream has been compacted by now
		} {
			api := s.core.Admin()
			brokertest.ReplaceCompaction(t, api, step.before)
			_, updateErr := api.UpdateStream(brokertest.Bounded(t), brokertest.Named("s"), admin.StreamChange{Compaction: &step.sent})
			st, err := api.Stream(brokertest.Bounded(t), brokertest.Named("s"))
			testkit.Must(t, err)
			if got := st.Spec.Compaction; got != step.want || strings.Contains(fmt.Sprint(updateErr), "if.compaction") != step.refused {
				t.Errorf("update from %+v to %+v: got %+v, %v; want %+v, refused %t", step.before, step.sent, got, updateErr, step.want, step.refused)
			}
		}
	})
}
