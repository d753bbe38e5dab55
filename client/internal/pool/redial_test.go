package pool

import (
	"testing"
	"time"
)

func TestRedialSlotsArriveAtAConstantRate(t *testing.T) {
	const spread, clients = 10 * time.Second, 1000
	for _, outage := range []time.Duration{0, 3 * time.Second, 47 * time.Second, time.Hour + 300*time.Millisecond} {
		perSecond := map[time.Duration]int{}
		for i := range clients {
			perSecond[untilRedialSlot(outage, spread, (float64(i)+0.5)/clients).Truncate(time.Second)]++
		}
		for second := time.Duration(0); second < spread; second += time.Second {
			if got := perSecond[second]; got != clients/10 {
				t.Errorf("after an outage of %v, %d clients dial at %v", outage, got, second)
			}
		}
	}
}
