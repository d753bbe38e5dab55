package kubectl

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

func annRevoked() admin.RevocationResult {
	return admin.RevocationResult{Revocation: admin.Revocation{Tenant: "sales", Subject: "ann\x1b[2J", RevokedAt: now, Cutoff: now.Add(time.Minute)}}
}

func (w *testEnv) trustIssuers(tenants ...string) {
	b := w.broker()
	b.Spec.Auth.OIDC = nil
	for _, tenant := range tenants {
		b.Spec.Auth.OIDC = append(b.Spec.Auth.OIDC, v1alpha1.OIDCIssuer{Tenant: tenant})
	}
	w.put(b)
}

func TestRevokeSelectsTenantOfIssuer(t *testing.T) {
	w := newTestEnv(t)
	w.Brokers.SetRevocation(annRevoked())
	if r := w.run("token", "revoke", "--subject", "ann"); r.status != 0 || !strings.Contains(r.stderr, `no issuer for tenant "shop"`) {
		t.Errorf("revoke without issuers: got %+v, want a warning", r)
	}
	w.trustIssuers("sales", "sales")
	if r := w.run("token", "revoke", "felix", "--subject", "ann", "--before", "forever"); r.status != 0 || r.stderr != "" {
		t.Errorf("revoke with one tenant: got %+v, want success without a warning", r)
	}
	w.trustIssuers("sales", "hr")
	w.fails("several tenants: hr, sales", "token", "revoke", "--subject", "ann")
	w.ok("token", "revoke", "--subject", "felix://mirror")
	w.Brokers.SetRevocation(admin.RevocationResult{})
	w.ok("token", "lift", "--subject", "bob", "--tenant", "hr")
	want := []string{
		`POST /v1/revocations {"subject":"ann","tenant":"shop"}`,
		`POST /v1/revocations {"cutoff":"9999-12-31T23:59:59Z","subject":"ann","tenant":"sales"}`,
		`POST /v1/revocations {"subject":"felix://mirror","tenant":""}`,
		`POST /v1/revocations/lift {"subject":"bob","tenant":"hr"}`,
	}
	if d := cmp.Diff(want, w.Brokers.Calls()); d != "" {
		t.Errorf("requests (-want +got)\n%s", d)
	}
}

func TestRevokeFailures(t *testing.T) {
	w := newTestEnv(t)
	w.fails("release without revocation", "token", "revoke", "--subject", "ann")
	w.fails("release without revocation", "token", "revocations")

	result := annRevoked()
	result.Unconfirmed = []admin.Unconfirmed{{Kind: "relay", Name: "edge", Reason: "old\x1b[2J"}}
	w.Brokers.SetRevocation(result)
	if r := w.fails(`not confirmed by relay edge: old\x1b[2J`, "token", "revoke", "--subject", "ann"); r.status != exitFailure || !strings.HasPrefix(r.stdout, "revoked") {
		t.Errorf("unconfirmed revocation: got %+v, want the result and status 1", r)
	}
	w.fails("repair or stop those relays, then repeat the command with --before", "token", "revoke", "--subject", "ann")
	result.Unconfirmed = []admin.Unconfirmed{{Kind: "broker", Name: "felix-2", Reason: "connection refused"}}
	w.Brokers.SetRevocation(result)
	w.fails("wait until those brokers are up or removed from the cluster, then repeat", "token", "revoke", "--subject", "ann")
	w.fails("at the same time", "token", "lift", "--subject", "ann")

	b := w.broker()
	b.Spec.Upstream = &v1alpha1.Upstream{}
	w.put(b)
	w.fails("is a relay pool", "token", "revoke", "--subject", "ann")
}

func TestRevocationsEscapesSubjects(t *testing.T) {
	w := newTestEnv(t)
	w.Brokers.SetRevocation(annRevoked())
	for want, args := range map[string][]string{`ann\x1b[2J`: {"token", "revocations"}, `"ann\u001b[2J"`: {"token", "revocations", "--json"}} {
		if got := w.ok(args...); !strings.Contains(got, want) {
			t.Errorf("%v: got %q, want it to contain %q", args, got, want)
		}
	}
}

func TestSignOut(t *testing.T) {
	w := newTestEnv(t)
	w.trustIssuers("sales")
	signOut := []string{"token", "sign-out", "--subject", "ann", "--id", "1", "--keep", "1h"}
	w.fails("release without sign-outs", signOut...)
	w.fails("--keep of at least 1s", signOut[:6]...)

	result := admin.SignOutResult{SignOut: admin.SignOut{Tenant: "sales", Subject: "ann\x1b[2J", ID: "1", RevokedAt: now, Expires: now.Add(time.Hour)}}
	w.Brokers.SetRevocation(annRevoked())
	w.Brokers.SetSignOut(result)
	for _, args := range [][]string{signOut, {"token", "sign-outs"}} {
		if got, want := w.ok(args...), `ann\x1b[2J`; !strings.Contains(got, want) {
			t.Errorf("%v: got %q, want it to contain %q", args, got, want)
		}
	}
	want := []string{`POST /v1/revocations/sign-outs {"expires":"` + now.Add(time.Hour).Format(time.RFC3339Nano) + `","id":"1","subject":"ann","tenant":"sales"}`}
	if d := cmp.Diff(want, w.Brokers.Calls()); d != "" {
		t.Errorf("requests (-want +got)\n%s", d)
	}
	result.Unconfirmed = []admin.Unconfirmed{{Kind: "relay", Name: "edge", Reason: "ignores sign-outs", Ignores: true}}
	w.Brokers.SetSignOut(result)
	w.fails("not confirmed by relay edge: ignores sign-outs", signOut...)
}
