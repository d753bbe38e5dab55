package service

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestSlowFollowerAdmissionPausesOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p admissionPacer
		for i, step := range []struct {
			after, takes time.Duration
			want         bool
		}{{0, 0, true}, {0, slowAdmission, true}, {0, 0, false}, {admissionPause, 0, true}} {
			time.Sleep(step.after)
			if got := p.try(func() { time.Sleep(step.takes) }); got != step.want {
				t.Errorf("admission %d attempted: got %t, want %t", i, got, step.want)
			}
		}
	})
}
