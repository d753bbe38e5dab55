package admin

import (
	"context"
	"net/http"

	"felix.dev/felix/broker/internal/base/capability"
)

// ReasonNotFinalized is the reason of an error for a request that needs a format version that is not finalized.
const ReasonNotFinalized = capability.Reason

// Upgrades reports and finalizes the format version of a cluster or a standalone broker.
type Upgrades interface {
	FormatVersions(ctx context.Context) (FormatVersions, error)
	// Finalize irreversibly raises the finalized version to the supported one, and returns the new versions.
	Finalize(ctx context.Context) (FormatVersions, error)
}

// FormatVersions is the state of an upgrade. The upgrade can be rolled back while Finalized is below Supported.
type FormatVersions struct {
	// Highest format version that brokers may write. It never decreases, and brokers that do not support it are
	// rejected.
	Finalized int `json:"finalized"`
	// Highest format version that any broker supports.
	Supported int `json:"supported"`
	// Reasons why the supported version cannot be finalized now.
	Blockers []string `json:"blockers,omitempty"`
	// Changes of behaviour that finalizing brings to existing applications, as sentences.
	Changes []string `json:"changes,omitempty"`
}

// FormatVersions returns the finalized and supported format versions. An older broker returns CodeNotFound.
func (c *Client) FormatVersions(ctx context.Context) (FormatVersions, error) {
	var v FormatVersions
	_, err := c.do(ctx, http.MethodGet, "/v1/cluster/format", nil, nil, &v)
	return v, err
}

// Finalize enables the data formats of the release that all brokers run. Earlier releases cannot start afterwards.
func (c *Client) Finalize(ctx context.Context, requestID string) (FormatVersions, error) {
	var v FormatVersions
	_, err := c.do(ctx, http.MethodPost, "/v1/cluster/finalize", nil, ClusterRequest{RequestID: requestID}, &v)
	return v, err
}

func (s *Server) upgradeRoutes(mux router) {
	mux.Handle("/v1/cluster/format", s.byMethod(map[string]handler{http.MethodGet: s.authenticated(s.formatVersions)}))
	mux.Handle("/v1/cluster/finalize", s.byMethod(map[string]handler{http.MethodPost: s.authenticated(s.finalize)}))
}

func (s *Server) requireUpgrades(ctx context.Context, p Principal, change bool) error {
	if err := authorizeCluster(ctx, p, change); err != nil {
		return err
	}
	if s.cfg.Upgrades == nil {
		return notFound("a relay stores no data and has no format version; ask a broker")
	}
	return nil
}

func (s *Server) formatVersions(w http.ResponseWriter, r *http.Request, p Principal) error {
	if err := s.requireUpgrades(r.Context(), p, false); err != nil {
		return err
	}
	v, err := s.cfg.Upgrades.FormatVersions(r.Context())
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, v)
	return nil
}

func (s *Server) finalize(w http.ResponseWriter, r *http.Request, p Principal) error {
	if err := s.requireUpgrades(r.Context(), p, true); err != nil {
		return err
	}
	if _, err := readClusterRequest(r); err != nil {
		return err
	}
	v, err := s.cfg.Upgrades.Finalize(r.Context())
	if err != nil {
		return err
	}
	auditOf(r.Context()).Settings.Add("version", v.Finalized)
	writeJSON(w, http.StatusOK, v)
	return nil
}
