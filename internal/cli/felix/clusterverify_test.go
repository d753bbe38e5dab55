package felix

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"felix.dev/felix/broker/admin"
)

func TestClusterVerify(t *testing.T) {
	for result, tc := range map[string]struct {
		first  admin.Verification
		status int
	}{
		"consistent": {admin.Verification{}, exitOK},
		"different":  {admin.Verification{Differences: []string{"a and c"}, Skipped: []string{"b"}}, exitRefused},
		"incomplete": {admin.Verification{Skipped: []string{"b"}}, exitFailure},
	} {
		tc.first.Records, tc.first.Cursor = 40, "next"
		pages := map[string]admin.Verification{"": tc.first, "next": {Records: 2}}
		f := &fakeAdmin{Server: httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var response any = healthyCluster()
			if req := new(admin.VerifyRequest); json.NewDecoder(r.Body).Decode(req) == nil {
				response = pages[req.Cursor]
			}
			_ = json.NewEncoder(w).Encode(response)
		}))}
		t.Cleanup(f.Close)
		out, progress := f.run(t, tc.status, "cluster", "verify")
		wantContains(t, out, result, "42")
		wantContains(t, progress, "group 1: 40 records compared")
	}
}

func TestClusterQuarantine(t *testing.T) {
	st := healthyCluster()
	st.Diverged = []admin.DivergedReplica{{Node: "c", Group: 1, Directory: "diverged/g1"}, {Node: "c", Group: 2}}
	f := newFakeAdmin(t, st)
	out, _ := f.run(t, exitOK, "cluster", "status")
	wantContains(t, out, "DIVERGED", "diverged/g1", "pending")
	f.run(t, exitUsage, "cluster", "delete-quarantine", "b")
	f.run(t, exitOK, "cluster", "delete-quarantine", "c", "--yes")
	if got := strings.Join(f.requests, "\n"); got != "DELETE /v1/cluster/brokers/c/quarantine" {
		t.Errorf("requests: %s", got)
	}
}
