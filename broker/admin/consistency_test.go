package admin

import (
	"context"
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// VerifyGroup implements Consistency.
func (f *fakeCluster) VerifyGroup(_ context.Context, group uint32, cursor string) (Verification, error) {
	return Verification{Group: group, Records: 5}, f.record("verify %d %s", group, cursor)
}

// DeleteQuarantined implements Consistency.
func (f *fakeCluster) DeleteQuarantined(_ context.Context, node string) error {
	return f.record("delete quarantined %s", node)
}

func TestConsistencyRoutesRequireClusterChange(t *testing.T) {
	h, f := newClusterTestServer(t)
	for permission, want := range map[string]error{"tenant.manage:*": nil, "stream.manage:*": &Error{Code: CodeForbidden}} {
		c := h.client(systemTenant, permission)
		if v, err := c.VerifyGroup(t.Context(), 3, "next"); !errors.Is(err, want) || err == nil && v.Records != 5 {
			t.Errorf("%s: verify: %+v, %v", permission, v, err)
		}
		if err := c.DeleteQuarantined(t.Context(), "a", ""); !errors.Is(err, want) {
			t.Errorf("%s: delete: %v", permission, err)
		}
	}
	if diff := cmp.Diff(f.calls, []string{"verify 3 next", "delete quarantined a"}); diff != "" {
		t.Error(diff)
	}
}
