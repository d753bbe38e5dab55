package admin

import (
	"context"
	"errors"
	"testing"
)

func (echoBackups) CreateStandby(_ context.Context, req StandbyRequest) (Stream, error) {
	return Stream{Spec: req.Spec}, nil
}

func (echoBackups) UpdateStandby(_ context.Context, _ Name, req StandbyUpdate) (Stream, error) {
	return Stream{Incarnation: req.Incarnation}, nil
}

func (echoBackups) DemoteStream(_ context.Context, _ Name, req DemoteRequest) (Demoted, error) {
	return Demoted{Stream: Stream{Incarnation: req.Incarnation}}, nil
}

func (echoBackups) PromoteStream(_ context.Context, _ Name, req PromoteRequest) (Stream, error) {
	return Stream{Incarnation: req.Incarnation}, nil
}

func TestRoleChangePermissions(t *testing.T) {
	h, _ := newClusterTestServer(t)
	ctx, name, huge := t.Context(), named("orders"), []uint64{0, 1 << 52}
	operations := [...]string{"create", "update", "demote", "promote", "create at 2^52", "update at 2^52", "promote at 2^52"}
	for _, c := range []struct {
		permissions []string
		want        [len(operations)]bool
	}{
		{[]string{"stream.subscribe:*", "stream.publish:*"}, [7]bool{}},
		{[]string{"stream.manage:*"}, [7]bool{2: true, 3: true}},
		{[]string{"stream.manage:*", "stream.publish:*"}, [7]bool{true, true, true, true}},
	} {
		client := h.client(name.Tenant, c.permissions...)
		var errs [len(operations)]error
		_, errs[0] = client.CreateStandby(ctx, StandbyRequest{Spec: StreamSpec{Name: name}})
		_, errs[1] = client.UpdateStandby(ctx, name, StandbyUpdate{})
		_, errs[2] = client.DemoteStream(ctx, name, DemoteRequest{})
		_, errs[3] = client.PromoteStream(ctx, name, PromoteRequest{})
		_, errs[4] = client.CreateStandby(ctx, StandbyRequest{Spec: StreamSpec{Name: name}, FirstOffsets: huge})
		_, errs[5] = client.UpdateStandby(ctx, name, StandbyUpdate{FirstOffsets: huge})
		_, errs[6] = client.PromoteStream(ctx, name, PromoteRequest{HighestOffset: huge[1]})
		for i, err := range errs {
			if c.want[i] && err != nil || !c.want[i] && !errors.Is(err, &Error{Code: CodeForbidden}) {
				t.Errorf("%s with %v: got %v, want allowed=%t", operations[i], c.permissions, err, c.want[i])
			}
		}
	}
}
