package broker

import (
	"testing"
	"time"
)

func TestFlushDelayPrecedence(t *testing.T) {
	for want, e := range map[time.Duration]Egress{
		200 * time.Microsecond: {},
		0:                      {MaxFlushDelay: new(Duration)},
		time.Millisecond:       {FlushDelay: Duration(time.Millisecond), MaxFlushDelay: new(Duration)},
	} {
		if got := e.flushDelay(); got != want {
			t.Errorf("%+v: got %v, want %v", e, got, want)
		}
	}
}
