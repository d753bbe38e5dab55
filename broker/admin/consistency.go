package admin

import (
	"context"
	"net/http"
	"time"
)

// Consistency compares a cluster's replicas and manages those that diverged.
type Consistency interface {
	// VerifyGroup compares a group's replicas for a few seconds. The cursor is empty, or that of the previous result.
	VerifyGroup(ctx context.Context, group uint32, cursor string) (Verification, error)
	// DeleteQuarantined permanently deletes the quarantined data of a broker's diverged replicas and removed instances.
	DeleteQuarantined(ctx context.Context, node string) error
}

// DivergedReplica is a replica whose history conflicted with the majority's history.
type DivergedReplica struct {
	// Node id.
	Node string `json:"node"`
	// Group number.
	Group uint32 `json:"group"`
	// Location of the quarantined data in the broker's data directory. Unset until it is quarantined.
	Directory string `json:"directory,omitempty"`
	// Time of detection. Unset until the replica is quarantined.
	Detected time.Time `json:"detected,omitzero"`
}

// VerifyRequest is a request to compare a group's replicas.
type VerifyRequest struct {
	// Cursor of the previous response. Unset in the first request.
	Cursor string `json:"cursor,omitempty"`
}

// Verification is the result of comparing part of a group's replicas.
type Verification struct {
	// Group number.
	Group uint32 `json:"group"`
	// Number of records that are equal on the compared replicas.
	Records uint64 `json:"records"`
	// Differences between replicas.
	Differences []string `json:"differences,omitempty"`
	// Replicas or shards that could not be compared, with the reason.
	Skipped []string `json:"skipped,omitempty"`
	// Position for the next request. Unset when the group is complete.
	Cursor string `json:"cursor,omitempty"`
}

// VerifyGroup compares part of a group's replicas. Repeat the call with the returned cursor until the cursor is empty.
func (c *Client) VerifyGroup(ctx context.Context, group uint32, cursor string) (Verification, error) {
	var v Verification
	_, err := c.do(ctx, http.MethodPost, groupPath(group)+"/verify", nil, VerifyRequest{Cursor: cursor}, &v)
	return v, err
}

// DeleteQuarantined permanently deletes the quarantined data of a broker's diverged replicas and removed instances.
func (c *Client) DeleteQuarantined(ctx context.Context, node, requestID string) error {
	_, err := c.do(ctx, http.MethodDelete, brokerPath(node)+"/quarantine", nil, ClusterRequest{RequestID: requestID}, nil)
	return err
}

const noReplicasMessage = "this broker has no Raft replicas"

func (s *Server) consistencyRoutes(mux router) {
	mux.Handle("/v1/cluster/groups/{group}/verify", s.byMethod(map[string]handler{http.MethodPost: s.authenticated(s.verifyGroup)}))
	mux.Handle("/v1/cluster/brokers/{node}/quarantine", s.byMethod(map[string]handler{
		http.MethodDelete: s.authenticated(s.changeCluster(func(r *http.Request, _ *ClusterRequest) error {
			if s.cfg.Consistency == nil {
				return notFound(noReplicasMessage)
			}
			return s.cfg.Consistency.DeleteQuarantined(r.Context(), r.PathValue("node"))
		})),
	}))
}

// verifyGroup requires permission to change the cluster, because a comparison reads every replica's disk.
func (s *Server) verifyGroup(w http.ResponseWriter, r *http.Request, p Principal) error {
	if err := s.requireCluster(r.Context(), p, true); err != nil {
		return err
	}
	if s.cfg.Consistency == nil {
		return notFound(noReplicasMessage)
	}
	group, err := parseGroup(r)
	if err != nil {
		return err
	}
	var req VerifyRequest
	if r.ContentLength != 0 {
		if err := readJSON(r, &req); err != nil {
			return err
		}
	}
	v, err := s.cfg.Consistency.VerifyGroup(r.Context(), group, req.Cursor)
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, v)
	return nil
}
