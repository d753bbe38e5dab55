package mirror

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/controllers/pki"
	"felix.dev/felix/internal/format/mirrorstatus"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

const (
	mirrorSubject = "felix://mirror"
	listPath      = "/v1/revocations"
	mergePath     = "/v1/revocations/merge"
)

var (
	errUnknownPath  = &admin.Error{Status: http.StatusNotFound, Code: admin.CodeNotFound, Retry: admin.RetryFatal, Detail: &admin.Detail{Reason: "unknown_path"}}
	errNotFinalized = &admin.Error{Status: http.StatusConflict, Code: admin.CodeRefused, Retry: admin.RetryFatal, Detail: &admin.Detail{Reason: admin.ReasonNotFinalized}}
)

func (r *region) revoke(tenant, subject string) admin.Revocation {
	r.t.Helper()
	result, err := r.api.Revoke(r.t.Context(), admin.RevokeRequest{Tenant: tenant, Subject: subject})
	testkit.Must(r.t, err)
	return result.Revocation
}

func (r *region) lift(subject string) {
	r.t.Helper()
	_, err := r.api.LiftRevocation(r.t.Context(), simcluster.Tenant, subject)
	testkit.Must(r.t, err)
}

func (r *region) wantRevoked(when string, want ...string) {
	r.t.Helper()
	list, err := r.api.Revocations(r.t.Context(), admin.RevocationQuery{})
	testkit.Must(r.t, err)
	var got []string
	for i := range list.Revocations {
		got = append(got, list.Revocations[i].Subject)
	}
	if !slices.Equal(got, want) {
		r.t.Fatalf("revoked subjects in %s %s: got %q, want %q", r.Name, when, got, want)
	}
}

// wantLockedOut checks that a subject's client is rejected, while another user's reads the first record.
func (r *region) wantLockedOut(when, subject string) {
	r.t.Helper()
	if got, err := r.TryRead(subject, ordersStream); !errors.Is(err, client.ErrUnauthenticated) || !strings.Contains(err.Error(), "revoked") {
		r.t.Errorf("read in %s as %s %s: got %q, %v, want a revoked token", r.Name, subject, when, got, err)
	}
	if got, err := r.TryRead("unrevoked", ordersStream); got != "a" || err != nil {
		r.t.Errorf("read in %s as another user %s: got %q, %v, want the first record", r.Name, when, got, err)
	}
}

// rejecting returns a view of the region in which the requests for a path fail.
func (r *region) rejecting(path string, e *admin.Error) *region {
	api := *r.api
	api.HTTP = &http.Client{Transport: roundTripFunc(func(req *http.Request) (*http.Response, error) {
		if req.URL.Path != path {
			return r.api.HTTP.Transport.RoundTrip(req)
		}
		w := httptest.NewRecorder()
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(e.Status)
		err := json.NewEncoder(w).Encode(e)
		return w.Result(), err
	})}
	return &region{r.Node, r.t, &api}
}

func TestRevocationsAndLiftsReachBothClusters(t *testing.T) {
	withRegions(t, func(t *testing.T, east, west *region) {
		var merges atomic.Int64
		count := func(r *http.Request) {
			if r.URL.Path == mergePath {
				merges.Add(1)
			}
		}
		east.revoke(simcluster.Tenant, "ann")
		east.revoke("", mirrorSubject)
		east.revoke("without-streams", "zoe")
		defer east.observed(count).follow(west).stop()
		toWest := west.observed(count).follow(east, ordersName)
		time.Sleep(2 * revocationInterval)
		west.wantRevoked("with a mirror of one stream", "ann")
		toWest.stop()
		east.lift("ann")
		time.Sleep(revocationRecheck + 2*revocationInterval)
		east.wantRevoked("after the reverse mirror read the lifted revocation", mirrorSubject, "zoe")
		defer west.observed(count).follow(east).stop()
		time.Sleep(2 * revocationInterval)
		west.wantRevoked("with a mirror of all streams", "zoe")
		west.revoke(simcluster.Tenant, "ann")
		time.Sleep(2 * revocationInterval)
		east.wantRevoked("after a revocation in the standby cluster", mirrorSubject, "ann", "zoe")
		if got := merges.Load(); got != 4 {
			t.Errorf("merges: got %d, want one for each of the 4 copied changes", got)
		}
	})
}

func TestSignOutsReachTheStandby(t *testing.T) {
	withRegions(t, func(t *testing.T, east, west *region) {
		var fullReads atomic.Int64
		source := east.observed(func(r *http.Request) {
			if r.URL.Path == listPath+"/sign-outs" && !r.URL.Query().Has("after") {
				fullReads.Add(1)
			}
		})
		signOut := func(id string) {
			_, err := east.api.SignOut(t.Context(), admin.SignOutRequest{Tenant: simcluster.Tenant, Subject: "ann", ID: id, Expires: time.Now().Add(time.Hour)})
			testkit.Must(t, err)
		}
		wantCopied := func(want int) {
			t.Helper()
			time.Sleep(2 * revocationInterval)
			if list, err := west.api.SignOuts(t.Context(), admin.SignOutQuery{Tenant: simcluster.Tenant}); err != nil || len(list.SignOuts) != want {
				t.Fatalf("sign-outs in the standby: got %+v, %v, want %d", list, err, want)
			}
		}
		signOut("before the mirror")
		defer west.follow(source).stop()
		wantCopied(1)
		fullReads.Store(0)
		signOut("while it runs")
		wantCopied(2)
		if got := fullReads.Load(); got != 0 {
			t.Errorf("reads of the whole list for a new sign-out: got %d, want 0", got)
		}
	})
}

// A mirror of release 0.5.0 copies everything except the sign-outs.
func TestStatusReportsMissingSignOuts(t *testing.T) {
	withRegions(t, func(t *testing.T, east, west *region) {
		west.copyOnce(east)
		_, err := east.api.SignOut(t.Context(), admin.SignOutRequest{Tenant: simcluster.Tenant, Subject: "ann", ID: "1", Expires: time.Now().Add(time.Hour)})
		testkit.Must(t, err)
		time.Sleep(maxUnconfirmed + time.Second)
		if status, err := west.mirrorOf(east).Status(t.Context()); err != nil || !strings.Contains(status.RevocationError, "lacks 1 sign-out") {
			t.Errorf("status: got %q, %v, want the missing sign-out", status.RevocationError, err)
		}
	})
}

func TestRevocationsPrecedeRecords(t *testing.T) {
	withRegions(t, func(t *testing.T, east, west *region) {
		slow := west.observed(func(r *http.Request) {
			if r.URL.Path == mergePath {
				time.Sleep(graceTime / 2)
			}
		})
		east.revoke(simcluster.Tenant, "ann")
		slow.copyOnce(east)
		west.wantLockedOut("from a new standby", "ann")

		east.revoke(simcluster.Tenant, "bo")
		east.publish("d")
		slow.copyOnce(east)
		east.Kill()
		testkit.Must(t, west.mirrorOf(east).ForcePromote(t.Context(), ordersName))
		west.wantLockedOut("after a restart of the mirror and a failover", "bo")
	})
}

func TestUnavailableRevocationsDelayOnlyANewStandby(t *testing.T) {
	withRegions(t, func(t *testing.T, east, west *region) {
		leaderless := east.rejecting(listPath, &admin.Error{Status: http.StatusServiceUnavailable, Code: admin.CodeNoLeader, Retry: admin.RetryAfter})
		mirror := west.follow(leaderless)
		time.Sleep(2 * graceTime)
		mirror.stop()
		if dst, err := describe(t.Context(), west.api, ordersName); dst != nil || err != nil || mirror.report().RevocationError == "" {
			t.Errorf("mirror without the list: got the standby %v, %v and the status %+v, want no standby and an error", dst, err, mirror.report())
		}
		west.copyOnce(east)
		east.publish("d")
		west.copyOnce(leaderless)
	})
}

func TestEveryPromotionCopiesRevocations(t *testing.T) {
	withRegions(t, func(_ *testing.T, east, west *region) {
		west.copyOnce(east)
		east.revoke(simcluster.Tenant, "ann")
		west.mustRun(east, Runbook.Switch, "")
		west.wantRevoked("after a switch", "ann")
		west.wantLockedOut("after a switch", "ann")
		west.revoke(simcluster.Tenant, "bo")
		east.mustRun(west, Runbook.Switch, "")
		east.wantRevoked("after switching back", "ann", "bo")
		mirror := west.follow(east)
		mirror.await(mirrorstatus.Copying, "")
		time.Sleep(2 * listInterval)
		mirror.stop()
		east.lift("ann")
		east.revoke(simcluster.Tenant, "cy")
		west.mustRun(east, Runbook.StartDrill, "")
		west.wantRevoked("in a drill", "bo", "cy")
		east.revoke(simcluster.Tenant, "di")
		west.mustRun(east, Runbook.Force, "", ordersName)
		west.wantRevoked("after a forced promotion", "bo", "cy", "di")
	})
}

func TestFailingCopyOfRevocationsStopsOnlyPlannedPromotions(t *testing.T) {
	withRegions(t, func(t *testing.T, east, west *region) {
		old := west.rejecting(mergePath, errNotFinalized)
		mirror := old.follow(east)
		defer mirror.stop()
		east.revoke(simcluster.Tenant, "ann")
		east.publish("d")
		time.Sleep(maxUnconfirmed + graceTime)
		west.awaitRecordsOf(east)
		status, err := old.mirrorOf(east).Status(t.Context())
		if running := mirror.report().RevocationError; err != nil || !strings.Contains(running, "finalize") || !strings.Contains(status.RevocationError, "lacks 1 revocation") {
			t.Errorf("status: got %q from the mirror and %q, %v from a comparison, want both to report the failure", running, status.RevocationError, err)
		}
		for name, procedure := range map[string]func(Runbook, context.Context) error{"switch": Runbook.Switch, "drill": Runbook.StartDrill} {
			_, err := old.mirrorOf(east).run(t.Context(), procedure)
			wantFailure(t, name, err, "felix cluster finalize")
		}
		east.publish("still writable")
		old.mustRun(east, Runbook.Force, "revoked tokens may be accepted")
	})
}

func TestUnavailableRevocationsDoNotStopASwitch(t *testing.T) {
	withRegions(t, func(t *testing.T, east, west *region) {
		released := east.rejecting(listPath, errUnknownPath)
		west.copyOnce(released)
		status, err := west.mirrorOf(released).Status(t.Context())
		if err != nil || status.RevocationError != "" || len(status.Unprotected) != 0 {
			t.Errorf("status with a released source: got %+v, %v, want no warning", status, err)
		}
		west.mustRun(released, Runbook.Switch, "")

		west.revoke(simcluster.Tenant, "ann")
		west.lift("ann")
		released.rejecting(mergePath, errUnknownPath).mustRun(west, Runbook.Switch, "")
	})
}

func TestMirrorWithANarrowTokenWarnsAboutRevocations(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := simcluster.New(t, testkit.Seed(t))
		east, west := &region{Node: c.AddStandalone("east").Start(), t: t}, &region{Node: c.AddStandalone("west").Start(), t: t}
		east.api, west.api = east.Admin(), west.Admin()
		east.create(admin.StreamSpec{Name: ordersName})
		east.revoke(simcluster.Tenant, "ann")
		east.api.Token = c.Mint("stream.manage:stream:"+ordersName.String(), "stream.subscribe:stream:"+ordersName.String())
		mirror := west.follow(east)
		defer mirror.stop()
		time.Sleep(2 * revocationInterval)
		if got := mirror.report(); got.RevocationError != "" || len(got.Unprotected) != 1 || got.Streams[0].State != mirrorstatus.Copying {
			t.Errorf("status: got %+v, want a copied stream and one warning", got)
		}
		west.mustRun(east, Runbook.Switch, "lacks stream.read on stream:"+simcluster.Tenant+"/*")
	})
}

func TestRevokedMirrorCertificateIsReplaced(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		issued, err := pki.Step(pki.Input{Now: time.Now(), Duration: 2 * time.Hour, RenewBefore: time.Hour})
		testkit.Must(t, err)
		issue := func(cutoff time.Time) pki.Data {
			data, _, err := pki.IssueMirrorAfter(issued.CA, cutoff, time.Now(), 24*time.Hour)
			testkit.Must(t, err)
			return data
		}
		first, caFile := issue(time.Time{}), filepath.Join(t.TempDir(), "ca.crt")
		testkit.Must(t, os.WriteFile(caFile, issued.Bundle, 0o600))
		c, roots := simcluster.New(t, testkit.Seed(t)), x509.NewCertPool()
		roots.AppendCertsFromPEM(testkit.ReadFile(t, c.CAFile))
		node := c.AddStandalone("east", func(cfg *broker.Config) { cfg.Admin.TLS, cfg.Admin.ClientCAFile = true, caFile }).Start()
		connect := func(token string, certs ...tls.Certificate) *admin.Client {
			transport := &http.Transport{
				DialContext: c.Net.Host(simcluster.ClientHost).DialContext, DisableKeepAlives: true,
				TLSClientConfig: &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: roots, ServerName: "localhost", Certificates: certs},
			}
			return &admin.Client{BaseURL: "https://" + node.Config.Admin.Listen, Token: token, HTTP: &http.Client{Transport: transport}}
		}
		list := func(secret pki.Data) error {
			pair, err := tls.X509KeyPair(secret[pki.KeyCert], secret[pki.KeyKey])
			testkit.Must(t, err)
			return listing{}.refresh(t.Context(), connect("", pair)).err
		}
		east, earlier := &region{node, t, connect(c.Token)}, []pki.Data{first, issue(time.Now())}
		testkit.Must(t, list(first))
		for range 2 {
			time.Sleep(1500 * time.Millisecond)
			next := issue(east.revoke("", mirrorSubject).Cutoff)
			time.Sleep(time.Minute + time.Second)
			testkit.Must(t, list(next))
			for _, secret := range earlier {
				wantFailure(t, "list with an earlier certificate", list(secret), "certificate rejected: revoked")
				wantFailure(t, "list with an earlier certificate", list(secret), "kubectl felix mirror secret")
			}
			earlier = append(earlier, next)
		}
	})
}
