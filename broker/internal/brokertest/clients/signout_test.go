package clients

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client/tokens"
	"felix.dev/felix/internal/rules/revocation"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func signOutOf(id string, lifetime time.Duration) admin.SignOutRequest {
	return admin.SignOutRequest{Tenant: simcluster.Tenant, Subject: "ann", ID: id, Expires: time.Now().Add(lifetime)}
}

func mustSignOut(t *testing.T, at *simcluster.Node, req admin.SignOutRequest) {
	t.Helper()
	if result, err := at.Admin().SignOut(t.Context(), req); err != nil || len(result.Unconfirmed) > 0 {
		t.Fatalf("sign out %s: got %+v, %v; want everything confirmed", req.ID, result, err)
	}
}

func (f *revokedFixture) sessionToken(subject, session, id string) string {
	return f.mint(simcluster.Tenant, subject, jwt.MapClaims{"sid": session, "jti": id})
}

func (f *revokedFixture) issuer(nodes ...*simcluster.Node) *tokens.Issuer {
	f.t.Helper()
	cfg := tokens.Config{Key: f.key, Tenant: simcluster.Tenant, HTTP: nodes[0].Admin().HTTP}
	for _, n := range nodes {
		cfg.Admin = append(cfg.Admin, n.Admin().BaseURL)
	}
	issuer, err := tokens.NewIssuer(cfg)
	testkit.Must(f.t, err)
	return issuer
}

func TestSignOutEndsOneSessionOnEveryProtocol(t *testing.T) {
	simulateRevocation(t, func(t *testing.T, f *revokedFixture, n *simcluster.Node) {
		laptop, renewed := f.sessionToken("ann", "laptop", "1"), f.sessionToken("ann", "laptop", "2")
		phone, namesake := f.sessionToken("ann", "phone", "3"), f.sessionToken("bob", "laptop", "1")
		onLaptop, onPhone := f.openPaths(n, laptop), f.openPaths(n, phone)
		time.Sleep(revocationTarget)
		onLaptop.want(t, "before the sign-out", true)

		mustSignOut(t, n, signOutOf("laptop", time.Hour))
		f.wantAdmitted(n, "with the session's first token", laptop, false)
		f.wantAdmitted(n, "with its second token", renewed, false)
		f.wantAdmitted(n, "with another subject's token", namesake, true)
		time.Sleep(revocationTarget)
		onLaptop.want(t, "after the sign-out", false)
		onPhone.want(t, "after another session's sign-out", true)

		mustSignOut(t, n, signOutOf("3", time.Hour))
		f.wantAdmitted(n, "with another token of the session", f.sessionToken("ann", "phone", "4"), true)
		time.Sleep(revocationTarget)
		onPhone.want(t, "after the token's revocation", false)
	})
}

func TestSignOutLastsAsLongAsItsToken(t *testing.T) {
	simulateRevocation(t, func(t *testing.T, f *revokedFixture, n *simcluster.Node) {
		token := f.mint(simcluster.Tenant, "ann", jwt.MapClaims{"jti": "1", "exp": time.Now().Add(time.Minute).Unix()})
		_, err := f.issuer(n).Revoke(t.Context(), token)
		testkit.Must(t, err)
		n.PowerOff()
		n.Start()
		time.Sleep(100 * time.Second)
		f.wantAdmitted(n, "within the leeway after the token's expiry", token, false)
		time.Sleep(5 * time.Minute)
		if list, err := n.Admin().SignOuts(t.Context(), admin.SignOutQuery{Tenant: simcluster.Tenant}); err != nil || len(list.SignOuts) > 0 {
			t.Errorf("sign-outs after the token's expiry: got %+v, %v, want none", list, err)
		}
	})
}

func TestIssuerSignsOutWhileABrokerIsDown(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		f := newRevokedFixture(t)
		for _, name := range []string{"a", "b", "z"} {
			brokertest.AddMember(f.Cluster, name, f.configure).Start()
		}
		f.AwaitInSync()
		a, b, z := f.Node("a"), f.Node("b"), f.Node("z")
		issuer, token := f.issuer(a, b), ""
		mint := func(session string) (err error) {
			token, err = issuer.Mint(tokens.Options{Subject: "ann", Session: session, Read: []tokens.Grant{{Name: "s", AllKeys: true}}})
			return err
		}
		wantStatus := func(at *simcluster.Node, want int) {
			t.Helper()
			got := f.send("GET", at.Broker().HTTPURL()+"/v1/streams/dev/default/s/records", token, nil).StatusCode
			equal(t, "status at "+at.Name, got, want)
		}
		f.create(a, admin.StreamSpec{Durability: "Quorum"})
		testkit.Must(t, mint("cookie"))
		wantStatus(z, 200)
		a.PowerOff()
		result, err := issuer.SignOut(t.Context(), "ann", "cookie")
		if err != nil || len(result.Unconfirmed) != 1 {
			t.Fatalf("sign out: got %+v, %v, want only broker a unconfirmed", result, err)
		}
		wantStatus(z, 401)
		wantStatus(a.Start(), 401)
		f.AwaitInSync()
		testkit.Must(t, mint("next cookie"))
		wantStatus(z, 200)
	})
}

func TestLimitOfASubjectDoesNotStopCopies(t *testing.T) {
	simulateRevocation(t, func(t *testing.T, f *revokedFixture, n *simcluster.Node) {
		copied := func(subject, id string) admin.SignOut {
			return admin.SignOut{Tenant: simcluster.Tenant, Subject: subject, ID: id, RevokedAt: time.Now(), Expires: time.Now().Add(time.Hour)}
		}
		var entries []admin.SignOut
		for i := range revocation.MaxSignOutsPerSubject + 1 {
			entries = append(entries, copied("ann", fmt.Sprint(i)))
		}
		testkit.Must(t, n.Admin().MergeSignOuts(t.Context(), append(entries, copied("bob", "laptop"))))
		f.wantAdmitted(n, "after a copy with another subject's excess", f.sessionToken("bob", "laptop", "1"), false)

		mustSignOut(t, n, signOutOf("0", time.Hour))
		if _, err := n.Admin().SignOut(t.Context(), signOutOf("new", time.Hour)); !errors.Is(err, &admin.Error{Code: admin.CodeLimitExceeded}) {
			t.Errorf("a new sign-out of a subject at its limit: got %v, want %s", err, admin.CodeLimitExceeded)
		}
	})
}

func TestSignOutIsRefusedBeforeFormatVersion10(t *testing.T) {
	simulateRevocation(t, func(t *testing.T, f *revokedFixture, n *simcluster.Node) {
		_, err := f.issuer(n).SignOut(t.Context(), "ann", "cookie")
		if e, ok := errors.AsType[*tokens.Error](err); !ok || e.Code != "refused" || !strings.Contains(e.Message, "format version 10") {
			t.Errorf("sign out: got %v, want a refusal that names format version 10", err)
		}
	}, func(cfg *broker.Config) { cfg.Tuning.FormatVersion = 9 })
}

func TestSignOutReachesRelays(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		r := startRelayTree(t)
		var many []admin.SignOut // several pages of the admin API and of a relay's fetch
		for i := range 2500 {
			many = append(many, admin.SignOut{
				Tenant: simcluster.Tenant, Subject: fmt.Sprint("user-", i), ID: "1", RevokedAt: time.Now(), Expires: time.Now().Add(time.Hour),
			})
		}
		testkit.Must(t, r.core.Admin().MergeSignOuts(t.Context(), many))
		list, err := r.core.Admin().SignOuts(t.Context(), admin.SignOutQuery{Tenant: simcluster.Tenant})
		testkit.Must(t, err)
		equal(t, "listed sign-outs", len(list.SignOuts), len(many))

		near := r.relay("near", r.core)
		far := r.relay("far", near)
		sub := r.mustSubscribe(far)
		mustSignOut(t, r.core, signOutOf("another session", time.Hour))
		r.mustSubscribe(far)
		began := time.Now()
		mustSignOut(t, r.core, signOutOf(annSession, time.Hour))
		r.wantRejected(far, wire.CodeRevoked)
		r.wantEnded(sub, began)
		r.wantRejected(r.relay("late", near), wire.CodeRevoked) // the entry is on its last page
	})
}
