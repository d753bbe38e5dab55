package admin

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
)

// Placement reports and steers where a cluster places shards and leaders. Its methods may return an *Error.
type Placement interface {
	// Rebalance returns the running and planned moves. If dryRun is set, it plans as if a rebalance had been requested.
	Rebalance(ctx context.Context, dryRun bool) (Rebalance, error)
	// StartRebalance requests a rebalance, unless one is already active.
	StartRebalance(ctx context.Context) error
	// CancelRebalance cancels a requested or automatic rebalance and its shard moves.
	CancelRebalance(ctx context.Context) error
	// PinShard pins an unreplicated shard to req.To, and starts moving it there if necessary.
	PinShard(ctx context.Context, stream Name, shard uint32, req PinRequest) error
	UnpinShard(ctx context.Context, stream Name, shard uint32) error
	// PinLeader transfers a group's leadership and pins it. An empty node id selects the current leader.
	PinLeader(ctx context.Context, group uint32, to string) error
	UnpinLeader(ctx context.Context, group uint32) error
}

const rebalancePath = "/v1/cluster/rebalance"

// Rebalance returns the running and planned moves. If dryRun is set, the broker plans as if a rebalance had been
// requested, even while automatic rebalancing is off. An older broker returns CodeNotFound.
func (c *Client) Rebalance(ctx context.Context, dryRun bool) (Rebalance, error) {
	q := url.Values{}
	if dryRun {
		q.Set("dry_run", "true")
	}
	var r Rebalance
	_, err := c.do(ctx, http.MethodGet, rebalancePath, q, nil, &r)
	return r, err
}

// StartRebalance requests a rebalance, unless one is already active. Rebalance reports progress.
func (c *Client) StartRebalance(ctx context.Context, requestID string) error {
	return c.changeCluster(ctx, rebalancePath, ClusterRequest{RequestID: requestID})
}

// CancelRebalance cancels a requested or automatic rebalance and its shard moves, and pauses automatic rebalancing for
// an hour.
func (c *Client) CancelRebalance(ctx context.Context, requestID string) error {
	_, err := c.do(ctx, http.MethodDelete, rebalancePath, nil, ClusterRequest{RequestID: requestID}, nil)
	return err
}

// PinShard pins a Memory or Durable shard to req.To, and starts moving it there if necessary. ClusterStatus reports
// progress. For a cache, pass its CacheName.EntryName.
func (c *Client) PinShard(ctx context.Context, stream Name, shard uint32, req PinRequest) error {
	_, err := c.do(ctx, http.MethodPost, shardPinPath(stream, shard), nil, req, nil)
	return err
}

// UnpinShard lets rebalancing move a shard again.
func (c *Client) UnpinShard(ctx context.Context, stream Name, shard uint32, requestID string) error {
	_, err := c.do(ctx, http.MethodDelete, shardPinPath(stream, shard), nil, ClusterRequest{RequestID: requestID}, nil)
	return err
}

// PinLeader makes a broker the group's leader until UnpinLeader is called or the broker is drained. An empty node id
// selects the current leader. An older broker returns CodeNotFound.
func (c *Client) PinLeader(ctx context.Context, group uint32, to, requestID string) error {
	return c.changeCluster(ctx, groupPath(group)+"/pin", ClusterRequest{RequestID: requestID, To: to})
}

// UnpinLeader lets the cluster choose a group's leader again.
func (c *Client) UnpinLeader(ctx context.Context, group uint32, requestID string) error {
	_, err := c.do(ctx, http.MethodDelete, groupPath(group)+"/pin", nil, ClusterRequest{RequestID: requestID}, nil)
	return err
}

func shardPinPath(n Name, shard uint32) string {
	return "/v1/cluster/shards/" + url.PathEscape(n.Tenant) + "/" + url.PathEscape(n.Namespace) + "/" + url.PathEscape(n.Stream) +
		"/" + strconv.FormatUint(uint64(shard), 10) + "/pin"
}

func (s *Server) placementRoutes(mux router) {
	change := func(do func(*http.Request, *ClusterRequest) error) handler {
		return s.authenticated(s.changeCluster(func(r *http.Request, req *ClusterRequest) error {
			if s.cfg.Placement == nil {
				return errNoPlacement()
			}
			return do(r, req)
		}))
	}
	p := s.cfg.Placement
	mux.Handle(rebalancePath, s.byMethod(map[string]handler{
		http.MethodGet:    s.authenticated(s.getRebalance),
		http.MethodPost:   change(func(r *http.Request, _ *ClusterRequest) error { return p.StartRebalance(r.Context()) }),
		http.MethodDelete: change(func(r *http.Request, _ *ClusterRequest) error { return p.CancelRebalance(r.Context()) }),
	}))
	mux.Handle("/v1/cluster/groups/{group}/pin", s.byMethod(map[string]handler{
		http.MethodPost: change(func(r *http.Request, req *ClusterRequest) error {
			group, err := parseGroup(r)
			if err != nil {
				return err
			}
			return p.PinLeader(r.Context(), group, req.To)
		}),
		http.MethodDelete: change(func(r *http.Request, _ *ClusterRequest) error {
			group, err := parseGroup(r)
			if err != nil {
				return err
			}
			return p.UnpinLeader(r.Context(), group)
		}),
	}))
	mux.Handle("/v1/cluster/shards/{tenant}/{namespace}/{stream}/{shard}/pin", s.byMethod(map[string]handler{
		http.MethodPost: s.authenticated(s.pinShard),
		http.MethodDelete: change(func(r *http.Request, _ *ClusterRequest) error {
			name, shard, err := pinnedShard(r)
			if err != nil {
				return err
			}
			return p.UnpinShard(r.Context(), name, shard)
		}),
	}))
}

func errNoPlacement() error { return notFound("this server does not manage placement") }

func (s *Server) requirePlacement(ctx context.Context, p Principal, change bool) error {
	err := s.requireCluster(ctx, p, change)
	if err == nil && s.cfg.Placement == nil {
		return errNoPlacement()
	}
	return err
}

func (s *Server) getRebalance(w http.ResponseWriter, r *http.Request, p Principal) error {
	if err := s.requirePlacement(r.Context(), p, false); err != nil {
		return err
	}
	dryRun, err := parseSwitch(r, "dry_run")
	if err != nil {
		return err
	}
	plan, err := s.cfg.Placement.Rebalance(r.Context(), dryRun)
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, plan)
	return nil
}

func (s *Server) pinShard(w http.ResponseWriter, r *http.Request, p Principal) error {
	if err := s.requirePlacement(r.Context(), p, true); err != nil {
		return err
	}
	name, shard, err := pinnedShard(r)
	if err != nil {
		return err
	}
	var req PinRequest
	if r.ContentLength != 0 {
		if err := readJSON(r, &req); err != nil {
			return err
		}
	}
	if len(req.RequestID) > maxRequestIDBytes {
		return invalidRequest("request_id is longer than %d bytes", maxRequestIDBytes)
	}
	if err := s.cfg.Placement.PinShard(r.Context(), name, shard, req); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// pinnedShard returns the stream and the shard that a request's path names.
func pinnedShard(r *http.Request) (Name, uint32, error) {
	name, err := pathEntry(r)
	if err != nil {
		return Name{}, 0, err
	}
	shard, err := strconv.ParseUint(r.PathValue("shard"), 10, 32)
	if err != nil {
		return Name{}, 0, invalidRequest("shard %q: want a number", r.PathValue("shard"))
	}
	return name, uint32(shard), nil
}
