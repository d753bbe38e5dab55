//go:build unix

package felix

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"felix.dev/felix/client"
)

// cancellingWriter ends a claim when the command first prints.
type cancellingWriter struct {
	text   strings.Builder
	cancel context.CancelCauseFunc
}

func (w *cancellingWriter) Write(b []byte) (int, error) {
	w.cancel(client.ErrClaimLost)
	return w.text.Write(b)
}

func TestLostClaimTerminatesCommandAndItsChildren(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	out := &cancellingWriter{cancel: cancel}
	const script = `trap 'exit 0' TERM; (trap 'echo stopped; exit' TERM; echo started; while :; do sleep 0.1; done)`
	err := execForRecord(ctx, []string{"sh", "-c", script}, &client.Delivery{}, out, io.Discard)
	if got, want := out.text.String(), "started\nstopped\n"; !errors.As(err, new(attemptError)) || got != want {
		t.Errorf("run the command: got %q and %v, want %q and a failed attempt", got, err, want)
	}
}

func TestCommandAcceptsBinaryKeyAndUnreadPayload(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	d := &client.Delivery{Payload: make([]byte, 1<<20), Metadata: &client.Metadata{Keyed: true, Key: []byte{0, 0xff}}}
	err := execForRecord(t.Context(), []string{"sh", "-c", `echo "${FELIX_RECORD_KEY-unset} $FELIX_RECORD_METADATA"`}, d, &out, io.Discard)
	if want := `unset {"key_base64":"AP8="}` + "\n"; err != nil || out.String() != want {
		t.Errorf("run the command: got %q and %v, want %q", out.String(), err, want)
	}
}
