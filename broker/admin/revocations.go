package admin

import (
	"context"
	"net/http"
	"strconv"
	"strings"
	"time"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/internal/rules/revocation"
)

// revocationStore stores the tenants' revocation lists.
type revocationStore interface {
	// Catalog returns a catalog with every committed change.
	Catalog(ctx context.Context) (*catalog.State, error)
	Revoke(ctx context.Context, by revocation.Author, req RevokeRequest) (RevocationResult, error)
	Lift(ctx context.Context, by revocation.Author, req LiftRequest) (RevocationResult, error)
	Merge(ctx context.Context, by revocation.Author, entries []Revocation) error
	// Rejects reports whether this broker's copy of the lists revokes a credential.
	Rejects(tenant, subject string, issued time.Time) bool
	// Incomplete reports whether that copy may lack entries because the broker is starting.
	Incomplete() bool
}

func (s *Server) revocationRoutes(mux router) {
	mux.Handle(revocationsPath, s.byMethod(map[string]handler{
		http.MethodGet:  s.authenticated(s.listRevocations),
		http.MethodPost: s.authenticated(s.revoke),
	}))
	mux.Handle(revocationsPath+"/lift", s.byMethod(map[string]handler{http.MethodPost: s.authenticated(s.liftRevocation)}))
	mux.Handle(revocationsPath+"/merge", s.byMethod(map[string]handler{http.MethodPost: s.authenticated(s.mergeRevocations)}))
	s.signOutRoutes(mux)
}

// allowsRevocations reports whether the caller may read a tenant's list or, if change is set, modify it.
func allowsRevocations(ctx context.Context, p Principal, tenant string, change bool) (bool, error) {
	if t, ok := p.(tokenPrincipal); ok && tenant != revocation.Certificates && (t.isSystemTenant || t.principal.Tenant == tenant) {
		everyStream := auth.StreamResource(tenant, "*", "*") // only a wildcard matches an asterisk
		if t.principal.Allows(auth.TenantManage, "tenant:"+tenant) || t.principal.Allows(auth.StreamManage, everyStream) ||
			!change && t.principal.Allows(auth.StreamRead, everyStream) {
			return true, nil
		}
	}
	if cp, ok := p.(clusterPrincipal); ok {
		return cp.AllowsCluster(ctx, change)
	}
	return false, nil
}

func (s *Server) requireRevocations(ctx context.Context, p Principal, tenant string, change bool) error {
	granted, err := allowsRevocations(ctx, p, tenant, change)
	switch {
	case err != nil:
		return err
	case !granted && tenant == revocation.Certificates:
		return authorizeCluster(ctx, p, change)
	case !granted:
		actions := "stream.manage"
		if !change {
			actions = "stream.read or stream.manage"
		}
		return &Error{Code: CodeForbidden, Retry: RetryFatal, Message: "requires permission tenant.manage on tenant:" + tenant + ", " + actions +
			" on stream:" + tenant + "/*, or a permission on the cluster"}
	case s.cfg.Revocations == nil:
		return errRelayRevocations()
	}
	auditOf(ctx).authorized = true
	return nil
}

func errRelayRevocations() *Error {
	return notFound("a relay copies its revocations from the upstream; ask a broker")
}

// requireRevocationChange checks that a subject can be revoked, and that the caller may change its entry.
func (s *Server) requireRevocationChange(ctx context.Context, p Principal, tenant, subject string) error {
	switch {
	case subject == OperatorURI:
		return invalidRequest("the operator's certificate cannot be revoked; rotate the CA instead")
	case (tenant == revocation.Certificates) != (subject == mirrorURI):
		return invalidRequest("a tenant is required for every subject except %s, which has none", mirrorURI)
	}
	return s.requireRevocations(ctx, p, tenant, true)
}

func (s *Server) revoke(w http.ResponseWriter, r *http.Request, p Principal) error {
	var req RevokeRequest
	if err := readJSON(r, &req); err != nil {
		return err
	}
	return s.changeRevocation(w, r, p, req.Tenant, req.Subject, func(by revocation.Author) (RevocationResult, error) {
		return s.cfg.Revocations.Revoke(r.Context(), by, req)
	})
}

func (s *Server) liftRevocation(w http.ResponseWriter, r *http.Request, p Principal) error {
	var req LiftRequest
	if err := readJSON(r, &req); err != nil {
		return err
	}
	return s.changeRevocation(w, r, p, req.Tenant, req.Subject, func(by revocation.Author) (RevocationResult, error) {
		return s.cfg.Revocations.Lift(r.Context(), by, req)
	})
}

func (s *Server) changeRevocation(w http.ResponseWriter, r *http.Request, p Principal, tenant, subject string,
	change func(revocation.Author) (RevocationResult, error),
) error {
	line := auditOf(r.Context())
	line.Object = revocationObject(tenant, subject)
	if err := s.requireRevocationChange(r.Context(), p, tenant, subject); err != nil {
		return err
	}
	by, err := s.unrevokedAuthor(r.Context(), p)
	if err != nil {
		return err
	}
	result, err := change(by)
	if err != nil {
		return err
	}
	if cutoff := result.Revocation.Cutoff; !cutoff.IsZero() {
		line.Settings.Add("stored_cutoff", cutoff.Format(time.RFC3339Nano))
	}
	writeJSON(w, http.StatusOK, result)
	return nil
}

func revocationObject(tenant, subject string) string {
	return strings.TrimPrefix(tenant+"/"+subject, "/")
}

// unrevokedAuthor checks the caller's token again, against every committed revocation.
func (s *Server) unrevokedAuthor(ctx context.Context, p Principal) (revocation.Author, error) {
	st, err := s.cfg.Revocations.Catalog(ctx)
	t, ok := p.(tokenPrincipal)
	switch {
	case err != nil || !ok || t.principal.Judged():
		return revocation.Author{}, err
	case t.principal.Ended() == auth.ReasonRevoked:
		return revocation.Author{}, rejected(auth.ReasonRevoked, "token")
	}
	return st.Revocations(t.principal.Tenant).Author(t.principal.Tenant, t.principal.Subject), nil
}

func (s *Server) mergeRevocations(w http.ResponseWriter, r *http.Request, p Principal) error {
	var list RevocationList
	if err := readJSON(r, &list); err != nil {
		return err
	}
	if n := len(list.Revocations); n == 0 || n > revocationsPerPage {
		return invalidRequest("revocations has %d entries: want 1 to %d", n, revocationsPerPage)
	}
	line := auditOf(r.Context())
	for i := range list.Revocations {
		e := &list.Revocations[i]
		if err := s.requireRevocationChange(r.Context(), p, e.Tenant, e.Subject); err != nil {
			return err
		}
		part := auditPart{object: revocationObject(e.Tenant, e.Subject)}
		part.settings.AddFields(e, "tenant", "subject")
		line.parts = append(line.parts, part)
	}
	by, err := s.unrevokedAuthor(r.Context(), p)
	if err == nil {
		err = s.cfg.Revocations.Merge(r.Context(), by, list.Revocations)
	}
	if err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

func (s *Server) listRevocations(w http.ResponseWriter, r *http.Request, p Principal) error {
	lifted, err := parseSwitch(r, "lifted")
	if err != nil {
		return err
	}
	copiesSignOuts, err := parseSwitch(r, "copies_sign_outs")
	if err != nil {
		return err
	}
	params := r.URL.Query()
	st, tenants, err := s.readableRevocations(r.Context(), p, params.Get("tenant"))
	if err != nil {
		return err
	}
	var revision uint64
	for _, tenant := range tenants {
		revision += st.Revocations(tenant).Revision()
	}
	page := RevocationList{Revocations: []Revocation{}, Revision: strconv.FormatUint(revision, 16), SignOuts: summarizeSignOuts(st, tenants)}
	if lifted && !copiesSignOuts && len(page.SignOuts) > 0 {
		s.warnOfOmittedSignOuts(r, p)
	}
	if page.Revision != params.Get("unless_revision") {
		page.fill(st, tenants, params.Get("after"), params.Get("subject"), lifted)
	}
	writeJSON(w, http.StatusOK, page)
	return nil
}

// readableRevocations returns the catalog, and the selected tenants whose lists the caller may read.
func (s *Server) readableRevocations(ctx context.Context, p Principal, only string) (st *catalog.State, tenants []string, err error) {
	if only != "" {
		err = s.requireRevocations(ctx, p, only, false)
	} else if s.cfg.Revocations == nil {
		err = errRelayRevocations()
	}
	if err == nil {
		st, err = s.cfg.Revocations.Catalog(ctx)
	}
	if err != nil || only != "" {
		return st, []string{only}, err
	}
	for tenant := range st.RevocationLists() {
		if granted, err := allowsRevocations(ctx, p, tenant, false); err != nil {
			return nil, nil, err
		} else if granted {
			tenants = append(tenants, tenant)
		}
	}
	return st, tenants, nil
}

// fill adds the entries that follow the position after, which has the form TENANT/SUBJECT. The empty subject selects
// all subjects.
func (l *RevocationList) fill(st *catalog.State, tenants []string, after, subject string, lifted bool) {
	firstTenant, lastSubject, _ := strings.Cut(after, "/")
	for _, tenant := range tenants {
		if tenant < firstTenant {
			continue
		} else if tenant > firstTenant {
			lastSubject = ""
		}
		for e := range st.Revocations(tenant).After(lastSubject) {
			isSelected := subject == "" || e.Subject == subject
			if !isSelected || !lifted && !e.Active() {
				continue
			}
			if n := len(l.Revocations); n == revocationsPerPage {
				l.Next = l.Revocations[n-1].Tenant + "/" + l.Revocations[n-1].Subject
				return
			}
			l.Revocations = append(l.Revocations, Revocation(*e))
		}
	}
}

// requireCompleteRevocations rejects a change while a starting broker could mistake a revoked caller for a valid one.
// Reads stay available, because they explain a slow start and return no streams or records yet.
func (s *Server) requireCompleteRevocations(r *http.Request) error {
	if r.Method == http.MethodGet || r.Method == http.MethodHead || s.cfg.Revocations == nil || !s.cfg.Revocations.Incomplete() {
		return nil
	}
	return &Error{
		Code: CodeShardUnavailable, Retry: RetryAfter, Detail: &Detail{RetryAfterMS: shortRetryMS},
		Message: "the broker is starting and has not loaded its catalog yet",
	}
}

// mirrorRevoked reports whether the request's verified certificate, which is a mirror's, is revoked.
func (s *Server) mirrorRevoked(r *http.Request) bool {
	return s.cfg.Revocations != nil && s.cfg.Revocations.Rejects(revocation.Certificates, mirrorURI, r.TLS.VerifiedChains[0][0].NotBefore)
}
