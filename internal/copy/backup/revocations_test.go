package backup

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/cli/devcluster"
	"felix.dev/felix/internal/copy/adminretry"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/goldenfile"
	"felix.dev/felix/internal/testkit/simcluster"
)

func (d *deployment) revoke(tenant, subject string) {
	d.t.Helper()
	_, err := d.Revoke(d.t.Context(), admin.RevokeRequest{Tenant: tenant, Subject: subject})
	testkit.Must(d.t, err)
}

func (d *deployment) lift(subject string) {
	d.t.Helper()
	_, err := d.LiftRevocation(d.t.Context(), devcluster.Tenant, subject)
	testkit.Must(d.t, err)
}

func (d *deployment) wantRevoked(when string, want ...string) {
	d.t.Helper()
	list, err := d.Revocations(d.t.Context(), admin.RevocationQuery{})
	testkit.Must(d.t, err)
	var got []string
	for i := range list.Revocations {
		got = append(got, list.Revocations[i].Tenant+"/"+list.Revocations[i].Subject)
	}
	if !slices.Equal(got, want) {
		d.t.Errorf("revoked subjects %s: got %q, want %q", when, got, want)
	}
}

// beforeBegin is a broker that calls check instead of creating a stream.
type beforeBegin struct {
	Broker
	check func()
}

const notCreated = "the stream was not created"

func (b beforeBegin) BeginRestore(context.Context, admin.RestoreRequest) (admin.Stream, error) {
	b.check()
	return admin.Stream{}, &admin.Error{Code: admin.CodeRefused, Retry: admin.RetryFatal, Message: notCreated}
}

// deniedRevocations is a broker whose token may neither read nor change a list.
type deniedRevocations struct{ Broker }

var errForbidden = &admin.Error{Code: admin.CodeForbidden, Retry: admin.RetryFatal}

func (deniedRevocations) Revocations(_ context.Context, q admin.RevocationQuery) (admin.RevocationList, error) {
	if q.Tenant == "" {
		return admin.RevocationList{}, nil
	}
	return admin.RevocationList{}, errForbidden
}

func (deniedRevocations) MergeRevocations(context.Context, []admin.Revocation) error {
	return errForbidden
}

func TestRestoreKeepsSubjectsRevoked(t *testing.T) {
	testkit.Long(t)
	source, target, r := withOrders(t, 1, 1), deploy(t, 1), openRepository(t, t.TempDir())
	source.revoke("", "felix://mirror")
	source.revoke("other", "zoe")
	source.revoke("dev", "ann")
	source.revoke("dev", "bo")
	old := r.create(source).ID
	source.lift("bo")
	source.revoke("dev", "cy")
	r.restore(source, ordersAs("copy"))
	source.wantRevoked("after restoring an old backup in place", "/felix://mirror", "dev/ann", "dev/cy", "other/zoe")
	r.create(source)
	r.verified()

	begin := func(o RestoreOptions, want ...string) {
		t.Helper()
		o.Backup = old
		_, err := r.Restore(t.Context(), beforeBegin{target, func() { target.wantRevoked("before the first stream", want...) }}, o)
		if err == nil || !strings.Contains(err.Error(), notCreated) {
			t.Fatalf("restore with %+v: got %v, want %q", o, err, notCreated)
		}
	}
	begin(RestoreOptions{NoRevocations: true})
	begin(ordersAs("copy"), "dev/ann", "dev/cy")
	begin(RestoreOptions{}, "dev/ann", "dev/cy", "other/zoe")
}

func TestRestoredClusterRejectsRevokedClients(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c, r := simcluster.New(t, testkit.Seed(t)), openRepository(t, t.TempDir())
		start := func(name string) (*simcluster.Node, *deployment) {
			n := c.AddStandalone(name).Start()
			return n, &deployment{Client: n.Admin(), t: t, records: n.Client()}
		}
		_, source := start("source")
		source.create(admin.StreamSpec{Name: named("orders")})
		source.publish("orders", 1, 0)
		source.revoke("dev", "ann")
		old := r.create(source).ID
		source.revoke("dev", "bo")
		r.create(source)
		_, unrelated := start("unrelated")
		unrelated.create(admin.StreamSpec{Name: named("other")})
		unrelated.revoke("other", "zoe")
		r.create(unrelated)

		node, target := start("target")
		renamed, notices := ordersAs("orders"), ""
		renamed.As.Tenant = "new"
		_, err := r.Restore(adminretry.WithNotices(t.Context(), func(text string) { notices += text }), beforeBegin{target, func() {}}, renamed)
		if err == nil || !strings.Contains(err.Error(), notCreated) || !strings.Contains(notices, "do not apply in tenant new") {
			t.Errorf("restore into another tenant: got the notices %q and error %v, want a warning and %q", notices, err, notCreated)
		}
		target.wantRevoked("after a restore into another tenant")

		notices = ""
		_, err = r.Restore(adminretry.WithNotices(t.Context(), func(text string) { notices += text }), target, RestoreOptions{Backup: old})
		if want := "merged the revocations of tenant dev"; err != nil || !strings.Contains(notices, want) || strings.Contains(notices, "other") {
			t.Errorf("restore: got the notices %q and error %v, want only %q", notices, err, want)
		}
		target.wantRevoked("after a restore", "dev/ann", "dev/bo")
		orders := client.Stream{Namespace: "default", Name: "orders"}
		for _, subject := range []string{"ann", "bo"} {
			if got, err := node.TryRead(subject, orders); !errors.Is(err, client.ErrUnauthenticated) || !strings.Contains(err.Error(), "revoked") {
				t.Errorf("read as %s: got %q, %v, want a revoked token", subject, got, err)
			}
		}
		if got, err := node.TryRead("cy", orders); got != "orders-0" || err != nil {
			t.Errorf("read as another user: got %q, %v, want the first record", got, err)
		}
	})
}

func TestRevocationsWithoutPermission(t *testing.T) {
	d, r := withOrders(t, 1, 1), openRepository(t, t.TempDir())
	d.revoke("dev", "ann")
	var notices string
	_, err := r.Create(adminretry.WithNotices(t.Context(), func(text string) { notices += text }), deniedRevocations{d}, CreateOptions{})
	if err != nil || !strings.Contains(notices, "lacks the revocations of tenant dev") {
		t.Errorf("create: got the notices %q and error %v, want only a warning", notices, err)
	}
	r.create(d)
	unchanged := beforeBegin{deniedRevocations{d}, func() { t.Error("restore: got a new stream, want none") }}
	if _, err := r.Restore(t.Context(), unchanged, ordersAs("copy")); err == nil || !strings.Contains(err.Error(), "--no-revocations") {
		t.Errorf("restore: got %v, want an error with a remedy", err)
	}
	d.lift("ann")
	id := r.create(d).ID
	r.restore(deniedRevocations{d}, ordersAs("copy"))
	if data := testkit.ReadFile(t, r.target+"/"+manifestKey(id)); bytes.Contains(data, []byte(`"revokes"`)) {
		t.Errorf("manifest with only a lift: got %s, want no field that earlier releases reject", data)
	}
}

func TestGoldenRevocations(t *testing.T) {
	at := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	m := &manifest{ID: "20270101T000000.000Z-aaaaaa", Created: at, Revokes: true, notes: &notes{Revocations: []admin.Revocation{
		{Tenant: "dev", Subject: "ann", Cutoff: at.Add(time.Minute), Expires: at.Add(time.Hour), RevokedAt: at},
		{Tenant: "dev", Subject: "bo", RevokedAt: at, LiftedThrough: at, EndedAt: at.Add(time.Second)},
		{Tenant: "dev", Subject: "cy", RevokedAt: at, ExpiredThrough: at.Add(time.Second), EndedAt: at.Add(time.Second)},
	}}}
	data, err := m.encode()
	testkit.Must(t, err)
	goldenfile.Check(t, "revocations.json", data)
	got, err := decodeManifest(bytes.NewReader(data), visitor{})
	if err != nil || !slices.Equal(got.revocations(), m.revocations()) {
		t.Errorf("decode: got %+v, %v, want %+v", got, err, m.revocations())
	}
	if _, err := decodeManifest(bytes.NewReader(bytes.Replace(data, []byte("ann"), []byte("amy"), 1)), visitor{}); !errors.Is(err, ErrCorrupt) {
		t.Errorf("decode with a changed subject: got %v, want %v", err, ErrCorrupt)
	}
	for name, entries := range map[string][]admin.Revocation{"no entries": nil, "an invalid entry": {{Tenant: "dev", Subject: "ann"}}} {
		m.notes.Revocations = entries
		if _, err := m.encode(); !errors.Is(err, ErrCorrupt) {
			t.Errorf("encode and decode with %s: got %v, want %v", name, err, ErrCorrupt)
		}
	}
}

func TestGoldenSignOuts(t *testing.T) {
	at := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	m := &manifest{ID: "20270101T000000.000Z-aaaaaa", Created: at, SignsOut: true, notes: &notes{SignOuts: []admin.SignOut{
		{Tenant: "dev", Subject: "ann", ID: "1", Expires: at.Add(time.Hour), RevokedAt: at},
	}}}
	data, err := m.encode()
	testkit.Must(t, err)
	goldenfile.Check(t, "sign-outs.json", data)
	got, err := decodeManifest(bytes.NewReader(data), visitor{})
	if err != nil || !slices.Equal(got.signOuts(), m.signOuts()) {
		t.Errorf("decode: got %+v, %v, want %+v", got, err, m.signOuts())
	}
}

func TestRestoreKeepsSessionsSignedOut(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c, r := simcluster.New(t, testkit.Seed(t)), openRepository(t, t.TempDir())
		start := func(name string) *deployment {
			n := c.AddStandalone(name).Start()
			return &deployment{Client: n.Admin(), t: t, records: n.Client()}
		}
		source, target := start("source"), start("target")
		signOut := func(id string, lifetime time.Duration) {
			_, err := source.SignOut(t.Context(), admin.SignOutRequest{Tenant: "dev", Subject: "ann", ID: id, Expires: time.Now().Add(lifetime)})
			testkit.Must(t, err)
		}
		source.create(admin.StreamSpec{Name: named("orders")})
		signOut("expired", time.Second)
		signOut("early", time.Hour)
		old := r.create(source).ID
		time.Sleep(3 * time.Minute)
		signOut("late", time.Hour)
		r.create(source)
		usage, err := r.readUsage(t.Context(), old, chunkIndex{})
		testkit.Must(t, err)
		if got := usage.signOuts(); got != nil {
			t.Errorf("sign-outs that a prune keeps in memory: got %+v, want none", got)
		}
		r.restore(target, RestoreOptions{Backup: old})
		list, err := target.SignOuts(t.Context(), admin.SignOutQuery{Tenant: "dev"})
		var got []string
		for _, e := range list.SignOuts {
			got = append(got, e.ID)
		}
		slices.Sort(got)
		if want := []string{"early", "late"}; err != nil || !slices.Equal(got, want) {
			t.Errorf("restored sign-outs: got %q, %v, want %q", got, err, want)
		}
	})
}
