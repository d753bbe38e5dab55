package admin

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"slices"
	"strconv"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/internal/base/audit"
	"felix.dev/felix/internal/rules/revocation"
)

// signOutStore adds sign-outs to the lists of a revocationStore, which is released and so cannot gain methods.
type signOutStore interface {
	SignOut(ctx context.Context, req SignOutRequest) (SignOutResult, error)
	MergeSignOuts(ctx context.Context, tenant string, entries []SignOut) error
}

func (s *Server) signOutRoutes(mux router) {
	mux.Handle(signOutsPath, s.byMethod(map[string]handler{
		http.MethodGet:  s.authenticated(s.listSignOuts),
		http.MethodPost: s.authenticated(s.signOut),
	}))
	mux.Handle(signOutsPath+"/merge", s.byMethod(map[string]handler{http.MethodPost: s.authenticated(s.mergeSignOuts)}))
}

// requireSignOuts checks that the caller may read a tenant's sign-outs or, if change is set, add to them.
func (s *Server) requireSignOuts(ctx context.Context, p Principal, tenant string, change bool) error {
	if tenant == "" {
		return invalidRequest("tenant is required")
	}
	if err := s.requireRevocations(ctx, p, tenant, change); err != nil {
		return err
	}
	if change && s.cfg.SignOuts == nil {
		return notFound("this server does not store sign-outs; ask a broker")
	}
	return nil
}

func (s *Server) signOut(w http.ResponseWriter, r *http.Request, p Principal) error {
	var req SignOutRequest
	if err := readJSON(r, &req); err != nil {
		return err
	}
	auditOf(r.Context()).Object = revocationObject(req.Tenant, req.Subject)
	if err := s.requireSignOuts(r.Context(), p, req.Tenant, true); err != nil {
		return err
	}
	result, err := s.cfg.SignOuts.SignOut(r.Context(), req)
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, result)
	return nil
}

func (s *Server) mergeSignOuts(w http.ResponseWriter, r *http.Request, p Principal) error {
	var list SignOutList
	if err := readJSON(r, &list); err != nil {
		return err
	}
	if n := len(list.SignOuts); n == 0 || n > signOutsPerMerge {
		return invalidRequest("sign_outs has %d entries: want 1 to %d", n, signOutsPerMerge)
	}
	tenant := list.SignOuts[0].Tenant
	if slices.ContainsFunc(list.SignOuts, func(e SignOut) bool { return e.Tenant != tenant }) {
		return invalidRequest("sign_outs has entries of several tenants: send one request for each")
	}
	line := auditOf(r.Context())
	line.Object, line.Settings = tenant, audit.Settings{} // the entries would make the line too long
	line.Settings.Add("count", strconv.Itoa(len(list.SignOuts)))
	if err := s.requireSignOuts(r.Context(), p, tenant, true); err != nil {
		return err
	}
	if err := s.cfg.SignOuts.MergeSignOuts(r.Context(), tenant, list.SignOuts); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

func (s *Server) listSignOuts(w http.ResponseWriter, r *http.Request, p Principal) error {
	params := r.URL.Query()
	tenant := params.Get("tenant")
	after, err := strconv.ParseUint(cmp.Or(params.Get("after"), "0"), 10, 64)
	if err != nil {
		return invalidRequest("after %.40q: must be the position of an earlier response", params.Get("after"))
	}
	if err := s.requireSignOuts(r.Context(), p, tenant, false); err != nil {
		return err
	}
	st, err := s.cfg.Revocations.Catalog(r.Context())
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, signOutPage(st.Revocations(tenant).SignOuts(), tenant, params.Get("subject"), after))
	return nil
}

// signOutPage returns the first entries after a position. The empty subject selects all subjects.
func signOutPage(all *revocation.SignOuts, tenant, subject string, after uint64) SignOutList {
	var entries []*revocation.SignOut
	if subject == "" {
		entries = all.After(after, signOutsPerPage+1)
	} else {
		entries = slices.DeleteFunc(slices.Clone(all.Of(subject)), func(e *revocation.SignOut) bool { return e.Sequence <= after })
		slices.SortFunc(entries, func(a, b *revocation.SignOut) int { return cmp.Compare(a.Sequence, b.Sequence) })
	}
	page := SignOutList{SignOuts: []SignOut{}, More: len(entries) > signOutsPerPage}
	position := all.Last()
	if page.More {
		entries = entries[:signOutsPerPage]
		position = entries[signOutsPerPage-1].Sequence
	}
	page.Position = strconv.FormatUint(position, 10)
	for _, e := range entries {
		page.SignOuts = append(page.SignOuts, SignOut{Tenant: tenant, Subject: e.Subject, ID: e.ID, Expires: e.Expires, RevokedAt: e.RevokedAt})
	}
	return page
}

// summarizeSignOuts describes the sign-outs of those tenants that have any.
func summarizeSignOuts(st *catalog.State, tenants []string) (all []SignOutSummary) {
	for _, tenant := range tenants {
		if signOuts := st.Revocations(tenant).SignOuts(); signOuts.Len() > 0 {
			all = append(all, SignOutSummary{Tenant: tenant, Count: signOuts.Len(), Position: strconv.FormatUint(signOuts.Last(), 10)})
		}
	}
	return all
}

// warnOfOmittedSignOuts reports a copy of the revocations by release 0.5.0. Refusing it would also stop the copy of
// revoked subjects, and fail every backup.
func (s *Server) warnOfOmittedSignOuts(r *http.Request, p Principal) {
	s.omittedSignOuts.Do(func() {
		s.cfg.Log.WarnContext(r.Context(), "a mirror or backup copies revocations without their sign-outs; upgrade it to 0.6.0 or later",
			slog.String("principal", p.ID()), slog.String("remote", r.RemoteAddr))
	})
}
