package felixbroker

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/events"

	"felix.dev/felix/api/v1alpha1"
)

// The API server rejects an event whose message exceeds 1024 bytes.
func TestEventMessageTruncation(t *testing.T) {
	recorder := events.NewFakeRecorder(1)
	r := &Reconciler{cfg: Config{Recorder: recorder}}
	for name, c := range map[string]struct{ note, want string }{
		"at the limit":          {strings.Repeat("ü", 512), strings.Repeat("ü", 512)},
		"one byte too long":     {strings.Repeat("a", 1025), strings.Repeat("a", 1021) + "..."},
		"two-byte characters":   {strings.Repeat("ü", 513), strings.Repeat("ü", 510) + "..."},
		"three-byte characters": {"ab" + strings.Repeat("€", 400), "ab" + strings.Repeat("€", 339) + "..."},
	} {
		r.recordEvent(&v1alpha1.FelixBroker{}, corev1.EventTypeWarning, "BackupFailed", c.note)
		if got := strings.TrimPrefix(<-recorder.Events, "Warning BackupFailed "); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
