package desired

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
)

func TestFlushDelayReachesBrokers(t *testing.T) {
	for delay, want := range map[time.Duration]string{0: "0s", time.Millisecond / 2: "500µs", defaultFlushDelay: "", time.Millisecond: "1ms", time.Second: "1s"} {
		b := &v1alpha1.FelixBroker{}
		b.Spec.Delivery.FanoutBatch.FlushDelay = &metav1.Duration{Duration: delay}
		got, name := "", "FELIX_FLUSH_DELAY"
		if delay == time.Millisecond/2 {
			name = "FELIX_SHORT_FLUSH_DELAY"
		}
		for _, v := range brokerEnv(b) {
			if v.Name == name {
				got = v.Value
			}
		}
		if problems := unsupportedSettings(b); got != want || len(problems) > 0 {
			t.Errorf("%v: got %q and problems %v, want %q", delay, got, problems, want)
		}
	}
}
