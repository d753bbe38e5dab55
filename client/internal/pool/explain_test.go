package pool

import (
	"errors"
	"testing"

	"github.com/quic-go/quic-go"
)

func TestBrokenConnectionIsNotBlamedOnTheClient(t *testing.T) {
	for _, reason := range []string{reasonPortClosed, reasonUnresponsive, reasonPathLost} {
		closed := &quic.ApplicationError{ErrorMessage: reason}
		if err := new(Conn).explain(closed); err.Error() != "connection lost: "+reason || !errors.Is(err, closed) {
			t.Errorf("%s: got %v", reason, err)
		}
	}
	closed := &quic.ApplicationError{ErrorMessage: "client closed"}
	if err := new(Conn).explain(closed); err.Error() != closed.Error() {
		t.Errorf("the client's own close became %v", err)
	}
}
