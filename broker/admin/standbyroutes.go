package admin

import (
	"context"
	"net/http"
	"slices"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/catalog"
)

func (s *Server) standbyRoutes(mux router) {
	mux.Handle(standbysPath, s.byMethod(map[string]handler{http.MethodPost: s.authenticated(s.createStandby)}))
	mux.Handle(standbyPattern, s.byMethod(map[string]handler{http.MethodPatch: roleRoute(s, Standbys.UpdateStandby)}))
	mux.Handle(standbyPattern+"/demote", s.byMethod(map[string]handler{http.MethodPost: roleRoute(s, Standbys.DemoteStream)}))
	mux.Handle(standbyPattern+"/promote", s.byMethod(map[string]handler{http.MethodPost: roleRoute(s, Standbys.PromoteStream)}))
}

// roleRequest is the body of a request that changes an existing stream's part in a mirror.
type roleRequest interface {
	// authorize checks the permissions that the request needs in addition to managing the stream.
	authorize(context.Context, Principal, Name) error
}

func (DemoteRequest) authorize(context.Context, Principal, Name) error { return nil }

func (req PromoteRequest) authorize(ctx context.Context, p Principal, _ Name) error {
	return requireOffsets(ctx, p, "mirroring", req.HighestOffset)
}

func (req StandbyUpdate) authorize(ctx context.Context, p Principal, name Name) error {
	if err := requireAll(ctx, p, name, auth.StreamManage, auth.StreamPublish); err != nil {
		return err
	}
	if err := requireStorage(ctx, p, name); err != nil {
		return err
	}
	return requireOffsets(ctx, p, "mirroring", req.FirstOffsets...)
}

// requireOffsets requires cluster permission for offsets from catalog.PrivilegedOffset on.
func requireOffsets(ctx context.Context, p Principal, operation string, offsets ...uint64) error {
	if len(offsets) == 0 || slices.Max(offsets) < catalog.PrivilegedOffset {
		return nil
	}
	return requireClusterChange(ctx, p, operation+" offsets of 2^52 or more")
}

func (s *Server) standbys() (Standbys, error) {
	standbys, ok := s.cfg.Backups.(Standbys)
	if !ok {
		return nil, invalidRequest("this server stores no records; use the admin address of a broker instead of a relay")
	}
	return standbys, nil
}

func roleRoute[Q roleRequest, R any](s *Server, serve func(Standbys, context.Context, Name, Q) (R, error)) handler {
	return s.authenticated(func(w http.ResponseWriter, r *http.Request, p Principal) error {
		standbys, err := s.standbys()
		if err != nil {
			return err
		}
		name, err := pathEntry(r)
		if err != nil {
			return err
		}
		if err := requireManage(r.Context(), p, name); err != nil {
			return err
		}
		var req Q
		if err := readJSON(r, &req); err != nil {
			return err
		}
		if err := req.authorize(r.Context(), p, name); err != nil {
			return err
		}
		result, err := serve(standbys, r.Context(), name, req)
		if err != nil {
			return err
		}
		writeJSON(w, http.StatusOK, result)
		return nil
	})
}

func (s *Server) createStandby(w http.ResponseWriter, r *http.Request, p Principal) error {
	standbys, err := s.standbys()
	if err != nil {
		return err
	}
	var req StandbyRequest
	if err := readJSON(r, &req); err != nil {
		return err
	}
	auditOf(r.Context()).Object = req.Spec.String()
	if err := req.Spec.CatalogName().ValidateEntry(); err != nil {
		return invalidRequest("%v", err)
	}
	if err := (StandbyUpdate{FirstOffsets: req.FirstOffsets}).authorize(r.Context(), p, req.Spec.Name); err != nil {
		return err
	}
	st, err := standbys.CreateStandby(r.Context(), req)
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, st)
	return nil
}
