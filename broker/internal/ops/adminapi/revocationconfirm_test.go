package adminapi

import (
	"context"
	"strings"
	"testing"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/access/downstream"
	"felix.dev/felix/internal/rules/revocation"
)

func TestRelayWithoutSignOutsDoesNotConfirmThem(t *testing.T) {
	r := &Revocations{Relays: func(context.Context, string) []revocation.RelayReport {
		return []revocation.RelayReport{{ID: "current", State: downstream.Confirmed, SignOuts: true}, {ID: "old", State: downstream.Confirmed}}
	}}
	if got := r.confirm(t.Context(), catalog.New(), "t", appliesRevocations); len(got) > 0 {
		t.Errorf("unconfirmed for a subject: got %+v, want none", got)
	}
	got := r.confirm(t.Context(), catalog.New(), "t", appliesSignOuts)
	if len(got) != 1 || got[0].Name != "old" || !got[0].Ignores || !strings.Contains(got[0].Reason, "upgrade") {
		t.Errorf("unconfirmed for a sign-out: got %+v, want the old relay, which ignores it", got)
	}
}
