package server

import (
	"fmt"
	"testing"

	"github.com/quic-go/quic-go"
)

func TestOnlyAStreamErrorIsACancellation(t *testing.T) {
	for err, want := range map[error]bool{&quic.StreamError{Remote: true}: true, &quic.ApplicationError{Remote: true}: false} {
		if got := new(connection).IsCancellation(fmt.Errorf("write: %w", err)); got != want {
			t.Errorf("%v: got %v", err, got)
		}
	}
}
