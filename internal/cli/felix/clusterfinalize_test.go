package felix

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"felix.dev/felix/broker/admin"
)

func TestBlockedFinalizePrintsOnlyItsError(t *testing.T) {
	const message = "cannot finalize format version 8: broker b is unreachable; start it"
	f := &fakeAdmin{Server: httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body any = admin.FormatVersions{Changes: []string{"a change"}, Blockers: []string{"broker b is unreachable"}}
		if r.Method == http.MethodPost {
			w.WriteHeader(http.StatusConflict)
			body = &admin.Error{Code: admin.CodeRefused, Retry: admin.RetryAfter, Message: message}
		}
		_ = json.NewEncoder(w).Encode(body) // a failure shows in the command's output
	}))}
	defer f.Close()
	if _, got := f.run(t, 1, "cluster", "finalize"); !strings.HasPrefix(got, "felix: ") || !strings.HasSuffix(got, message+"\n") {
		t.Errorf("finalize: got %q, want only the error %q", got, message)
	}
	_, got := f.run(t, 0, "cluster", "finalize", "--dry-run")
	wantContains(t, got, "after finalizing: a change")
}

func TestFinalizeWithoutBlockersSuggestsARetry(t *testing.T) {
	f := newFakeAdmin(t, healthyCluster())
	f.changeErr = &admin.Error{Code: admin.CodeRefused, Retry: admin.RetryAfter, Message: "busy"}
	_, got := f.run(t, 1, "cluster", "finalize")
	wantContains(t, got, "busy; try again later")
}
