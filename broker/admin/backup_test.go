package admin

import (
	"context"
	"errors"
	"testing"
)

// echoBackups returns its arguments in its results.
type echoBackups struct{}

func (echoBackups) ReadLog(_ context.Context, shard ShardRef, from uint64) (LogPage, error) {
	return LogPage{OldestOffset: uint64(shard.Shard), NextOffset: from, Records: []byte(shard.Incarnation)}, nil
}

func (echoBackups) ImportLog(_ context.Context, _ ShardRef, records []byte) (ImportResult, error) {
	return ImportResult{NextOffset: uint64(len(records))}, nil
}

func (echoBackups) BeginRestore(_ context.Context, req RestoreRequest) (Stream, error) {
	return Stream{Spec: req.Spec}, nil
}

func (echoBackups) FinishRestore(_ context.Context, _ Name, req FinishRestoreRequest) (Stream, error) {
	return Stream{Incarnation: req.Incarnation}, nil
}

func TestBackupPermissions(t *testing.T) {
	h, _ := newClusterTestServer(t)
	name := named("orders")
	for _, c := range []struct {
		permissions []string
		want        [6]bool // read, begin, begin with an owner, import, finish, begin at a huge offset
	}{
		{[]string{"stream.subscribe:*"}, [6]bool{true}},
		{[]string{"stream.publish:*"}, [6]bool{}},
		{[]string{"stream.manage:*"}, [6]bool{4: true}},
		{[]string{"stream.manage:*", "stream.publish:*"}, [6]bool{1: true, 3: true, 4: true}},
	} {
		client := h.client(name.Tenant, c.permissions...)
		var errs [6]error
		_, errs[0] = client.ReadLog(t.Context(), ShardRef{Name: name}, 0)
		_, errs[1] = client.BeginRestore(t.Context(), RestoreRequest{Spec: StreamSpec{Name: name}})
		_, errs[2] = client.BeginRestore(t.Context(), RestoreRequest{Spec: StreamSpec{Name: name, Owner: Owner{Name: "x"}}})
		_, errs[3] = client.ImportLog(t.Context(), ShardRef{Name: name}, nil)
		_, errs[4] = client.FinishRestore(t.Context(), name, FinishRestoreRequest{})
		_, errs[5] = client.BeginRestore(t.Context(), RestoreRequest{Spec: StreamSpec{Name: name}, HighestOffset: 1 << 52})
		for i, err := range errs {
			if c.want[i] && err != nil || !c.want[i] && !errors.Is(err, &Error{Code: CodeForbidden}) {
				t.Errorf("%v, request %d: %v", c.permissions, i, err)
			}
		}
	}
}

func (echoBackups) ReadState(_ context.Context, _ ShardRef, cursor string) (StatePage, error) {
	return StatePage{Entries: []byte(cursor)}, nil
}

func (echoBackups) ImportState(_ context.Context, _ ShardRef, entries []byte) (ImportResult, error) {
	return ImportResult{NextOffset: uint64(len(entries))}, nil
}
