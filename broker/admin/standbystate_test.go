package admin

import (
	"context"
	"net/http"
	"testing"
)

func (echoBackups) ReadStandbyState(_ context.Context, _ ShardRef, cursor []byte) ([]byte, error) {
	return cursor, nil
}

func (echoBackups) ImportStandbyState(_ context.Context, _ ShardRef, scope StateScope, _ []byte) (StateProgress, error) {
	return StateProgress{Cursor: []byte(scope)}, nil
}

func TestStandbyStateChecksPermissionsAndParameters(t *testing.T) {
	h, _ := newClusterTestServer(t)
	reader, writer := []string{"stream.subscribe:*"}, []string{"stream.manage:*", "stream.publish:*"}
	for _, tt := range []struct {
		method, query string
		permissions   []string
		want          int
	}{
		{http.MethodGet, "cursor=AQ==", reader, http.StatusOK},
		{http.MethodGet, "cursor=!", reader, http.StatusBadRequest},
		{http.MethodGet, "cursor=AQ==", writer[1:], http.StatusForbidden},
		{http.MethodPost, "scope=all", writer, http.StatusOK},
		{http.MethodPost, "scope=some", writer, http.StatusBadRequest},
		{http.MethodPost, "scope=all", writer[1:], http.StatusForbidden},
	} {
		target := "/v1/streams/shop/default/orders/shards/0/standby-state?" + tt.query
		if got, _, body := h.request(tt.method, target, h.token(systemTenant, tt.permissions...), ""); got != tt.want {
			t.Errorf("%s %s with %v: got status %d (%s), want %d", tt.method, tt.query, tt.permissions, got, body, tt.want)
		}
	}
}
