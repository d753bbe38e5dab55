package server

import (
	"context"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/internal/httpapi"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// httpSession implements httpapi.Session. A proxy can send several tenants' requests over one socket, so each request is
// a connection of its own, without a link.
type httpSession struct {
	conn         *connection
	name         stream.Name
	principal    *auth.Principal
	home, tenant *tenant
	allowed      auth.Decision
}

func (s *Server) openHTTP(ctx context.Context, a *httpapi.Access) (httpapi.Session, error) {
	c := &connection{srv: s, ctx: ctx, abort: a.Abort, id: s.connections.Add(1), remote: a.Remote}
	if !s.addRequest(c) {
		return nil, draining()
	}
	h := &httpSession{conn: c, name: a.Stream, principal: a.Principal}
	err := h.authenticate(a.Token)
	if err == nil {
		err = h.authorize(a)
	}
	if err != nil {
		h.Close()
		return nil, err
	}
	return h, nil
}

// addRequest makes Close wait for a request, unless the server is already draining.
func (s *Server) addRequest(c *connection) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.draining.Load() {
		return false
	}
	s.conns[c] = struct{}{}
	s.tasks.Add(1)
	return true
}

func (h *httpSession) Close() {
	c, s := h.conn, h.conn.srv
	c.tasks.Wait()
	c.leaveTenants()
	s.mu.Lock()
	delete(s.conns, c)
	s.mu.Unlock()
	s.tasks.Done()
}

// session returns the state for one operation. A request's shards subscribe concurrently, so they cannot share it.
func (h *httpSession) session() *session {
	c := h.conn
	return &session{
		srv: c.srv, conn: c, principal: h.principal, home: h.home, tenant: h.tenant,
		waitBudget: waitBudget{limit: c.srv.cfg.PublishIngressWait, gone: c.ctx.Done()},
	}
}

func (h *httpSession) authenticate(token string) (err error) {
	if h.principal != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(h.conn.ctx, h.conn.srv.cfg.AuthTimeout)
	defer cancel()
	if h.principal, err = h.conn.verify(ctx, h.name.Tenant, token); err != nil {
		return h.session().refuseToken(err)
	}
	h.conn.srv.m.Sessions.Auth.With(metrics.AuthOK).Inc()
	return nil
}

func (h *httpSession) authorize(a *httpapi.Access) error {
	var refusal *stream.Error
	if h.home, refusal = h.conn.join(h.principal.Home()); refusal != nil {
		return refusal
	}
	s := h.session()
	if h.allowed, refusal = s.decide(a.Action, h.name); refusal != nil {
		return refusal
	}
	h.tenant = s.tenant
	if a.SubscribeOnly {
		return s.requireSubscribeOnly(h.name)
	}
	return nil
}

// requireSubscribeOnly keeps powerful tokens out of URLs, which proxies log. An external authorizer cannot list its
// grants, so it is asked about this stream.
func (s *session) requireSubscribeOnly(name stream.Name) error {
	only := s.principal.GrantsOnly(auth.StreamSubscribe)
	for _, action := range []auth.Action{auth.StreamPublish, auth.StreamManage} {
		if _, refusal := s.decide(action, name); refusal == nil {
			only = false
		} else if refusal.Code != wire.CodeForbidden {
			return refusal
		}
	}
	if only {
		return nil
	}
	return refuse(wire.CodeForbidden, "a token in a cookie or the query must grant only stream.subscribe; send other tokens in the Authorization header")
}

func (h *httpSession) Revoked() error {
	if why := h.principal.Ended(); why != "" {
		return credentialsEnded(why)
	}
	return refuse(wire.CodeForbidden, "%s on %s is no longer granted", auth.StreamSubscribe, h.name)
}
