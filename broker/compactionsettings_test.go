package broker_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
)

// replaceCompaction gives stream s exactly the given settings.
func replaceCompaction(t *testing.T, api *admin.Client, settings admin.Compaction) {
	t.Helper()
	st, err := api.Stream(bounded(t), named("s"))
	testkit.Must(t, err)
	_, err = api.UpdateStream(bounded(t), named("s"), admin.StreamChange{Compaction: &settings, If: admin.StreamCondition{Compaction: &st.Spec.Compaction}})
	testkit.Must(t, err)
}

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
			replaceCompaction(t, api, step.before)
			_, updateErr := api.UpdateStream(bounded(t), named("s"), admin.StreamChange{Compaction: &step.sent})
			st, err := api.Stream(bounded(t), named("s"))
			testkit.Must(t, err)
			if got := st.Spec.Compaction; got != step.want || strings.Contains(fmt.Sprint(updateErr), "if.compaction") != step.refused {
				t.Errorf("update from %+v to %+v: got %+v, %v; want %+v, refused %t", step.before, step.sent, got, updateErr, step.want, step.refused)
			}
		}
	})
}
