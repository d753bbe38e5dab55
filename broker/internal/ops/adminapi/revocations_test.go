package adminapi

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/wallclock"
	"felix.dev/felix/internal/rules/revocation"
	"felix.dev/felix/internal/testkit"
)

type memoryCatalog struct{ *catalog.Catalog }

func (c memoryCatalog) LatestState(context.Context) (*catalog.State, error) { return c.State(), nil }

func (c memoryCatalog) MergeSignOuts(_ context.Context, cmd catalog.MergeSignOuts) error {
	return c.Catalog.MergeSignOuts(cmd)
}

func (c memoryCatalog) MergeRevocations(_ context.Context, cmd catalog.MergeRevocations) error {
	return c.Catalog.MergeRevocations(cmd)
}

// newRevocations returns a broker's revocations, and the offset of its host's clock.
func newRevocations(t *testing.T) (r *Revocations, step *time.Duration) {
	t.Helper()
	c, err := catalog.Open(catalog.Config{InMemory: true})
	testkit.Must(t, err)
	testkit.Must(t, c.Finalize(catalog.Knows()))
	step = new(time.Duration)
	clock := wallclock.Open(wallclock.Config{Host: func() time.Time { return time.Now().Round(0).Add(*step) }, Log: slog.New(slog.DiscardHandler)})
	clock.BeginServing()
	return &Revocations{
		Store: memoryCatalog{c}, Clock: clock, Loading: func() bool { return false },
		Relays: func(context.Context, string) []revocation.RelayReport { return nil },
	}, step
}

func TestDefaultCutoffFollowsAStepOfTheHostClock(t *testing.T) {
	r, step := newRevocations(t)
	*step = 30 * time.Minute
	_, err := r.Revoke(t.Context(), revocation.Author{}, admin.RevokeRequest{Tenant: "t", Subject: "ann"})
	testkit.Must(t, err)
	if issued := time.Now().Add(*step - time.Minute); !r.Rejects("t", "ann", issued) {
		t.Errorf("a token from %v is accepted by %+v", issued, r.Store.State().Revocations("t").Get("ann"))
	}
}

func TestCopiedEntryCannotPreventARevocation(t *testing.T) {
	r, _ := newRevocations(t)
	last := time.Date(9999, 12, 31, 23, 59, 59, 999e6, time.UTC)
	for _, e := range []admin.Revocation{{RevokedAt: last, LiftedThrough: last}, {RevokedAt: time.Now(), ExpiredThrough: last}} {
		e.Tenant, e.Subject = "t", "ann"
		if err := r.Merge(t.Context(), revocation.Author{}, []admin.Revocation{e}); !errors.Is(err, &admin.Error{Code: admin.CodeInvalidRequest}) {
			t.Errorf("Merge(%+v): got %v, want invalid_request", e, err)
		}
	}
}

func TestExpiredCopyRejectsNoToken(t *testing.T) {
	r, _ := newRevocations(t)
	now := time.Now()
	old := admin.Revocation{Tenant: "t", Subject: "ann", Cutoff: now.AddDate(1, 0, 0), RevokedAt: now.Add(-2 * time.Hour), Expires: now.Add(-time.Hour)}
	testkit.Must(t, r.Merge(t.Context(), revocation.Author{}, []admin.Revocation{old}))
	if r.Rejects("t", "ann", now) {
		t.Errorf("after merging %+v, the subject is rejected", old)
	}
}
