package admin

import (
	"context"
	"net/http"
	"testing"
)

type fakeUpgrades struct{ finalized int }

func (f *fakeUpgrades) FormatVersions(context.Context) (FormatVersions, error) {
	return FormatVersions{Finalized: f.finalized, Supported: 7}, nil
}

func (f *fakeUpgrades) Finalize(ctx context.Context) (FormatVersions, error) {
	f.finalized = 7
	return f.FormatVersions(ctx)
}

func TestFinalizeRequiresPermissionToChangeTheCluster(t *testing.T) {
	f := &fakeUpgrades{finalized: 6}
	h := newTestServer(t, func(c *Config) { c.Upgrades = f })
	for _, tc := range []struct {
		tenant, perm            string
		read, change, finalized int
	}{
		{"t1", "tenant.manage:*", 403, 403, 6},
		{systemTenant, "stream.manage:*", 200, 403, 6},
		{systemTenant, "tenant.manage:cluster", 200, 200, 7},
	} {
		read, _, _ := h.request(http.MethodGet, "/v1/cluster/format", h.token(tc.tenant, tc.perm), "")
		change, _, _ := h.request(http.MethodPost, "/v1/cluster/finalize", h.token(tc.tenant, tc.perm), "")
		if read != tc.read || change != tc.change || f.finalized != tc.finalized {
			t.Errorf("%+v: got status %d and %d, and version %d", tc, read, change, f.finalized)
		}
	}
}
