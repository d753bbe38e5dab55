package felixstream

import (
	"strings"
	"testing"

	"k8s.io/client-go/tools/events"

	"felix.dev/felix/api/v1alpha1"
)

// The API server rejects an event whose message exceeds 1024 bytes.
func TestEventMessageTruncation(t *testing.T) {
	recorder := events.NewFakeRecorder(1)
	r := &Reconciler{cfg: Config{Recorder: recorder}, kind: streamKind{}}
	event := &pendingEvent{reason: "StreamChanged", action: "Update", text: "updated"}
	event.addWarnings([]string{strings.Repeat("€", 400)})
	r.recordEvent(&v1alpha1.FelixStream{}, event)
	want := "Warning StreamChanged updated; " + strings.Repeat("€", 337) + "..."
	if got := <-recorder.Events; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
