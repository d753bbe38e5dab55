package service

import (
	"context"
	"testing"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

func TestLeaderBoundsAreAuthorizedAndForwarded(t *testing.T) {
	cfg := Config{RelayID: "r", Forward: func(_ context.Context, m wire.ShardRequest, _ *wire.Origin) (wire.Message, error) {
		return &wire.ShardBoundsView{Oldest: uint64(As[*wire.ShardBounds](m).Shard), End: 5, Mark: 6}, nil
	}}
	s := newSession(t, cfg, auth.NewPrincipal("u", "t", []string{"stream.read:*"}))
	if got, _, err := s.CheckLeaderOffset(t.Context(), stream.Name{Tenant: "t", Namespace: "n", Stream: "s"}, 3, 0); err != nil || got != (stream.Bounds{Oldest: 3, End: 5, Mark: 6}) {
		t.Errorf("got %+v, %v", got, err)
	}
	if _, _, err := s.CheckLeaderOffset(t.Context(), stream.Name{Tenant: "other", Namespace: "n", Stream: "s"}, 0, 0); err == nil || AsError(err).Code != wire.CodeForbidden {
		t.Errorf("another tenant: %v", err)
	}
}
