package httpapi

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/gobwas/ws"

	"felix.dev/felix/broker/internal/protocol/wsapi"
	"felix.dev/felix/broker/wire"
)

const socketPath = "/v1/websocket"

var upgrader = ws.HTTPUpgrader{Timeout: transferTimeout, Protocol: func(p string) bool { return p == wsapi.Subprotocol }}

// upgrade accepts a WebSocket connection whose requests the api parameter serves. It returns an error only if it has not
// responded.
func (h *handler) upgrade(w http.ResponseWriter, r *http.Request, api http.Handler) error {
	admitted, ok := r.Context().Value(connKey{}).(*admittedConn)
	switch {
	case !ok:
		return invalid("WebSocket requires its own connection to the port in http.listen")
	case r.Method != http.MethodGet || r.ProtoMajor != 1 || !hasToken(r.Header, "Upgrade", "websocket"):
		return invalid("%s requires a WebSocket handshake over HTTP/1.1; a proxy must forward the headers Upgrade and Connection", socketPath)
	case r.URL.RawQuery != "":
		return invalid("%s takes no query parameters; send the token in the first message", socketPath)
	case !hasToken(r.Header, "Sec-WebSocket-Protocol", wsapi.Subprotocol):
		return invalid("the handshake must offer the subprotocol %s", wsapi.Subprotocol)
	case !originAllowed(w.Header(), r):
		return newError(wire.CodeForbidden, "", "origin %.100q is not in http.allowed_origins", r.Header.Get("Origin"))
	}
	s := &socket{handler: h, api: api, admitted: admitted, calls: make(map[uint32]*socketCall), opened: make(chan struct{})}
	defer close(s.opened)
	s.ctx, s.cancel = context.WithCancel(context.Background()) // not r.Context(), because the connection outlives this handler
	var err error
	if s.conn, err = h.svc.Connect(s.ctx, r.RemoteAddr, s); err != nil {
		s.cancel()
		return err
	}
	handshake := upgrader
	// A browser then compresses all its own messages, so a broker without compressed streams declines.
	s.deflates = h.svc.MayCompressDeliveries() && wsapi.OffersDeflate(r.Header)
	if s.deflates {
		handshake.Header = http.Header{wsapi.ExtensionsHeader: {wsapi.DeflateResponse}}
	}
	top, buffered, _, err := handshake.Upgrade(r, w)
	if err != nil || buffered.Reader.Buffered() > 0 { // a client must wait for the response before it sends frames
		_ = admitted.Close() // Upgrade has responded
		s.cancel()
		s.conn.Close()
		return nil // the connection is hijacked
	}
	s.start(top)
	return nil
}

func hasToken(header http.Header, name, token string) bool {
	offered := strings.Split(strings.Join(header.Values(name), ","), ",")
	return slices.ContainsFunc(offered, func(t string) bool { return strings.EqualFold(strings.TrimSpace(t), token) })
}

// originAllowed reports whether the request is from no page, from a page of the same host, or from an origin that
// allowOrigins has accepted in the response's header. The scheme is not compared, because a proxy may terminate TLS.
func originAllowed(response http.Header, r *http.Request) bool {
	origin := r.Header.Get("Origin")
	if origin == "" || response.Get("Access-Control-Allow-Origin") != "" {
		return true
	}
	u, err := url.Parse(origin)
	return err == nil && canonicalOrigin(u.Scheme+"://"+r.Host) == canonicalOrigin(origin)
}
