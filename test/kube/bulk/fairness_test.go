//go:build controllers

package bulk

import (
	"bytes"
	"io"
	"net/http"
	"sync/atomic"
	"testing"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/testkit"
)

// The brokers complete no creation for one namespace. With a single queue, the other namespace's stream would be the last
// to be requested.
func TestBacklogDoesNotDelayAnotherNamespace(t *testing.T) {
	const backlog = 3 * workers
	brokers := startCluster(t)
	var held atomic.Int32
	e := newTestEnv(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if r.Method == http.MethodPost && !bytes.Contains(body, []byte(`"`+otherTeam+`"`)) {
			held.Add(1)
			defer held.Add(-1)
			<-r.Context().Done()
			return
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		brokers.ServeHTTP(w, r)
	}))
	for n := range backlog {
		testkit.Must(t, e.client.Create(t.Context(), newStream(busyTeam, n, v1alpha1.DurabilityQuorum)))
	}
	testkit.Eventually(t, "the backlog occupies its workers", func() bool { return held.Load() >= workers-2 })

	other := newStream(otherTeam, 0, v1alpha1.DurabilityQuorum)
	testkit.Must(t, e.client.Create(t.Context(), other))
	e.await(other, false)

	if got := held.Load(); got != workers-2 {
		t.Errorf("requests of the backlog in flight: got %d, want %d", got, workers-2)
	}
}
