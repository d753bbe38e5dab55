package admin

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/internal/rules/revocation"
	"felix.dev/felix/internal/testkit"
)

// fakeRevocations stores merged entries in a catalog, and accepts every other change.
type fakeRevocations struct {
	cat      *catalog.Catalog
	starting bool
}

func newFakeRevocations(t *testing.T) *fakeRevocations {
	t.Helper()
	cat, err := catalog.Open(catalog.Config{InMemory: true})
	testkit.Must(t, err)
	testkit.Must(t, cat.Finalize(catalog.Knows()))
	return &fakeRevocations{cat: cat}
}

func (f *fakeRevocations) Catalog(context.Context) (*catalog.State, error) { return f.cat.State(), nil }
func (f *fakeRevocations) Incomplete() bool                                { return f.starting }

func (f *fakeRevocations) Rejects(tenant, subject string, issued time.Time) bool {
	return f.cat.State().Revocations(tenant).Rejects(subject, issued)
}

func (*fakeRevocations) Revoke(context.Context, revocation.Author, RevokeRequest) (RevocationResult, error) {
	return RevocationResult{}, nil
}

func (*fakeRevocations) Lift(context.Context, revocation.Author, LiftRequest) (RevocationResult, error) {
	return RevocationResult{}, nil
}

func (f *fakeRevocations) Merge(_ context.Context, by revocation.Author, entries []Revocation) error {
	cmd := catalog.MergeRevocations{By: by}
	for i := range entries {
		cmd.Entries = append(cmd.Entries, revocation.Entry(entries[i]))
	}
	return f.cat.MergeRevocations(cmd)
}

func (*fakeRevocations) SignOut(context.Context, SignOutRequest) (SignOutResult, error) {
	return SignOutResult{}, nil
}

func (*fakeRevocations) MergeSignOuts(context.Context, string, []SignOut) error { return nil }

func revocationOf(tenant, subject string) Revocation {
	at := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	return Revocation{Tenant: tenant, Subject: subject, Cutoff: at, RevokedAt: at}
}

func TestCopyWithoutSignOutsIsLogged(t *testing.T) {
	var log bytes.Buffer
	store := newFakeRevocations(t)
	h := newTestServer(t, func(c *Config) { c.Revocations, c.Log = store, slog.New(slog.NewTextHandler(&log, nil)) })
	wantWarnings := func(q RevocationQuery, want int) {
		t.Helper()
		_, err := h.client("t1", "tenant.manage:tenant:t1").Revocations(t.Context(), q)
		testkit.Must(t, err)
		if got := strings.Count(log.String(), "without their sign-outs"); got != want {
			t.Fatalf("warnings after a list with %+v: got %d, want %d", q, got, want)
		}
	}
	wantWarnings(RevocationQuery{Lifted: true}, 0)
	entry := revocation.SignOut{Subject: "ann", ID: "1", RevokedAt: time.Now(), Expires: time.Now().Add(time.Hour)}
	testkit.Must(t, store.cat.MergeSignOuts(catalog.MergeSignOuts{Tenant: "t1", Entries: []revocation.SignOut{entry}}))
	wantWarnings(RevocationQuery{}, 0)
	wantWarnings(RevocationQuery{Lifted: true, CopiesSignOuts: true}, 0)
	wantWarnings(RevocationQuery{Lifted: true}, 1)
}

func TestRevocationsNeedATenantWidePermission(t *testing.T) {
	h, _ := newClusterTestServer(t)
	testkit.Must(t, h.cfg.Revocations.Merge(t.Context(), revocation.Author{}, []Revocation{revocationOf("t1", "ann"), revocationOf("", mirrorURI)}))
	for _, c := range []struct {
		tenant, permission    string
		read, change, mirrors bool
	}{
		{"t1", "tenant.manage:tenant:t1", true, true, false},
		{"t1", "stream.manage:stream:t1/*", true, true, false},
		{"t1", "stream.subscribe:stream:t1/*/*", true, false, false},
		{"t1", "stream.manage:stream:t1/default/*", false, false, false},
		{"t1", "stream.read:stream:t1/*/a*", false, false, false},
		{"t1", "tenant.manage:cluster", false, false, false},
		{"t2", "tenant.manage:*", false, false, false},
		{systemTenant, "tenant.manage:tenant:t1", true, true, false},
		{systemTenant, "stream.manage:cluster", true, false, false},
		{systemTenant, "tenant.manage:cluster", true, true, true},
	} {
		client, ctx := h.client(c.tenant, c.permission), t.Context()
		check := func(operation string, want bool, err error) {
			if denied := errors.Is(err, &Error{Code: CodeForbidden}); denied == want || want && err != nil {
				t.Errorf("%s with %s in tenant %s: got %v, want allowed: %t", operation, c.permission, c.tenant, err, want)
			}
		}
		_, err := client.Revocations(ctx, RevocationQuery{Tenant: "t1"})
		check("list", c.read, err)
		_, err = client.Revoke(ctx, RevokeRequest{Tenant: "t1", Subject: "bo"})
		check("revoke", c.change, err)
		_, err = client.LiftRevocation(ctx, "t1", "ann")
		check("lift", c.change, err)
		check("merge", c.change, client.MergeRevocations(ctx, []Revocation{revocationOf("t1", "ann")}))
		_, err = client.SignOuts(ctx, SignOutQuery{Tenant: "t1"})
		check("list sign-outs", c.read, err)
		_, err = client.SignOut(ctx, SignOutRequest{Tenant: "t1", Subject: "bo", ID: "1"})
		check("sign out", c.change, err)
		largest := SignOut{Tenant: "t1", Subject: strings.Repeat("<", revocation.MaxSubjectBytes), ID: strings.Repeat("<", revocation.MaxIDBytes)}
		check("merge sign-outs", c.change, client.MergeSignOuts(ctx, slices.Repeat([]SignOut{largest}, signOutsPerMerge)))
		_, err = client.Revoke(ctx, RevokeRequest{Subject: mirrorURI})
		check("revoke mirrors", c.mirrors, err)
		all, err := client.Revocations(ctx, RevocationQuery{})
		if err != nil || (len(all.Revocations) > 0) != c.read {
			t.Errorf("list all with %s in tenant %s: got %+v, %v, want entries: %t", c.permission, c.tenant, all, err, c.read)
		}
	}
}

func TestRevocationsAreCopiedInPages(t *testing.T) {
	h, _ := newClusterTestServer(t)
	client, ctx := h.client(systemTenant, "tenant.manage:cluster"), t.Context()
	want := []Revocation{revocationOf("", mirrorURI)}
	for _, tenant := range []string{"t1", "t1-a", "t2"} {
		for i := range revocationsPerPage - 50 {
			want = append(want, revocationOf(tenant, fmt.Sprintf("%03d/%s", i, strings.Repeat("<", revocation.MaxSubjectBytes-4))))
		}
	}
	want[1].Cutoff, want[1].LiftedThrough = time.Time{}, want[1].RevokedAt
	testkit.Must(t, client.MergeRevocations(ctx, want))
	got, err := client.Revocations(ctx, RevocationQuery{Lifted: true, UnlessRevision: "other"})
	if err != nil || !slices.Equal(got.Revocations, want) {
		t.Errorf("Revocations: got %d entries, %v, want the %d merged ones", len(got.Revocations), err, len(want))
	}
	for q, want := range map[RevocationQuery]int{{UnlessRevision: got.Revision}: 0, {Tenant: "t1"}: revocationsPerPage - 51} {
		if got, err := client.Revocations(ctx, q); err != nil || len(got.Revocations) != want {
			t.Errorf("Revocations(%+v): got %d entries, %v, want %d", q, len(got.Revocations), err, want)
		}
	}
}

func TestStartingBrokerAcceptsNoChangeWithAToken(t *testing.T) {
	starting := newFakeRevocations(t)
	starting.starting = true
	var rejections atomic.Int32
	h := newTestServer(t, func(c *Config) {
		c.Cluster, c.Revocations, c.OnRejected = &fakeCluster{}, starting, func() { rejections.Add(1) }
	})
	token := h.token(systemTenant, "tenant.manage:cluster")
	for method, want := range map[string]int{http.MethodGet: http.StatusOK, http.MethodPatch: http.StatusServiceUnavailable} {
		if got, _, body := h.request(method, "/v1/cluster", token, `{"replicas":3}`); got != want {
			t.Errorf("%s /v1/cluster: got %d %s, want %d", method, got, body, want)
		}
	}
	if got := rejections.Load(); got != 1 { // an unlimited audit line would let anonymous callers fill the log
		t.Errorf("got %d rejections, want 1", got)
	}
}

func TestEveryMergedEntryIsAudited(t *testing.T) {
	s := newAuditedServer(t)
	const body = `{"revocations":[{"tenant":"t1","subject":"ann","cutoff":"2027-01-01T00:00:00Z","revoked_at":"2027-01-01T00:00:00Z"},
		{"tenant":"t1","subject":"bo","revoked_at":"2027-01-01T00:00:00Z","lifted_through":"2027-01-01T00:00:00Z"}]}`
	lines := s.send(t, s.api.Handler(), http.MethodPost, revocationsPath+"/merge", s.administrator(), body)
	if len(lines) != 2 {
		t.Fatalf("got lines %v, want two", lines)
	}
	wantLine(t, lines[1:], map[string]any{"object": "t1/bo", "result": "ok", "settings": "lifted_through=2027-01-01T00:00:00Z revoked_at=2027-01-01T00:00:00Z"})
}
