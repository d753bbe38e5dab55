package clients

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
)

func TestOperatorAccessesRecordsWithoutToken(t *testing.T) {
	b := brokertest.StartDev(t, t.TempDir())
	mux := http.NewServeMux()
	mux.HandleFunc("/v1/streams/{tenant}/", func(w http.ResponseWriter, r *http.Request) {
		if err := parts.Of(b.Broker).AdminRecords(w, r, true); err != nil {
			t.Error(err)
		}
	})
	for _, step := range []struct{ method, query, body, want string }{
		{http.MethodPost, "records?key=k", "hello", `"offset":0`},
		{http.MethodGet, "records?from=earliest", "", `"payload":"hello"`},
		{http.MethodGet, "value?key=k", "", "hello"},
	} {
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequestWithContext(brokertest.Bounded(t), step.method, "/v1/streams/dev/default/demo/"+step.query, strings.NewReader(step.body)))
		if !strings.Contains(w.Body.String(), step.want) {
			t.Fatalf("%s: status %d: %s", step.method, w.Code, w.Body)
		}
	}
}
