package mirror

import (
	"context"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
)

func TestOversizedPagesShareTheByteBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 10 << 20
		source := &admin.Client{HTTP: &http.Client{Transport: roundTripFunc(func(*http.Request) (*http.Response, error) {
			return &http.Response{StatusCode: http.StatusOK, ContentLength: size, Body: http.NoBody}, nil
		})}}
		l, admitted := newLimits(), 0
		for range smallPages {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			space, err := l.reserve(ctx, smallPageBytes)
			testkit.Must(t, err)
			if space.meter(source).DeleteStream(ctx, ordersName) == nil {
				admitted++
			}
			cancel()
		}
		if want := bufferBytes / size; admitted != want {
			t.Errorf("buffered responses: got %d, want %d", admitted, want)
		}
	})
}
