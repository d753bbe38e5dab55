package client

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"felix.dev/felix/broker/wire"
)

// Stream identifies a stream within the client's tenant.
type Stream struct {
	Namespace string
	Name      string
}

// String returns "namespace/name".
func (s Stream) String() string { return s.Namespace + "/" + s.Name }

// validate checks that the names can be encoded. It does not check that the stream exists.
func (s Stream) validate() error {
	var errs []error
	for _, p := range []struct{ part, value string }{{"namespace", s.Namespace}, {"name", s.Name}} {
		switch {
		case p.value == "":
			errs = append(errs, fmt.Errorf("felix: stream %s is empty", p.part))
		case len(p.value) > maxNameLen:
			errs = append(errs, fmt.Errorf("felix: stream %s is %d bytes long, the limit is %d", p.part, len(p.value), maxNameLen))
		}
	}
	return errors.Join(errs...)
}

// maxNameLen is the longest name or key that a 16-bit length prefix allows.
const maxNameLen = 1<<16 - 1

// Shards contains a stream's shard count and the method that maps keys to shards.
type Shards struct {
	Count   uint32
	Routing wire.Routing
}

// Broker is an entry in a cluster's topology.
type Broker struct {
	NodeID string
	Addr   string
}

// ShardOwner identifies the leader of a shard. Generation is the Raft term, or the epoch of an unreplicated shard.
type ShardOwner struct {
	Shard      uint32
	NodeID     string // the leader's node ID; empty if there is no leader or the broker is standalone
	Addr       string // the leader's address; empty if it is unknown
	Generation uint64
	// Unavailable is the reason the shard has no leader. It is empty if there is a leader.
	Unavailable string
}

// Shards returns a stream's shard count and key routing method.
func (c *Client) Shards(ctx context.Context, s Stream) (Shards, error) {
	d, err := c.describe(ctx, &wire.StreamShards{Namespace: s.Namespace, Stream: s.Name})
	return d.Shards, err
}

func (c *Client) describe(ctx context.Context, request *wire.StreamShards) (Description, error) {
	view, err := c.streamShards(ctx, request)
	if err != nil {
		return Description{}, err
	}
	return Description{Shards{Count: view.Shards, Routing: view.Routing}, view.Details}, nil
}

func (c *Client) streamShards(ctx context.Context, request *wire.StreamShards) (*wire.StreamShardsView, error) {
	s := Stream{Namespace: request.Namespace, Name: request.Stream}
	if err := s.validate(); err != nil {
		return nil, err
	}
	cn, err := c.pool.Get(ctx, "", false)
	if err != nil {
		return nil, err
	}
	return cn.streamShards(ctx, request)
}

func (cn *conn) streamShards(ctx context.Context, request *wire.StreamShards) (*wire.StreamShardsView, error) {
	if !cn.features.Has(wire.FeatureStreamShards) {
		return nil, &UnsupportedError{What: "stream_shards"}
	}
	request.TenantID, request.RequestID = cn.client.cfg.Tenant, 1
	m, err := cn.request(ctx, request)
	if err != nil {
		return nil, err
	}
	view, ok := m.(*wire.StreamShardsView)
	if !ok {
		return nil, unexpectedResponse("stream_shards", m)
	}
	if view.Shards == 0 {
		return nil, Stream{Namespace: request.Namespace, Name: request.Stream}.notFoundError()
	}
	return view, nil
}

func (s Stream) isCacheLog() bool { return strings.HasPrefix(s.Name, wire.CacheLogPrefix) }

// notFoundError reports that s does not exist. For a cache's change log, it names the cache.
func (s Stream) notFoundError() *Error {
	e := &Error{Code: wire.CodeNotFound, Retry: wire.RetryAfter, Message: "stream not found: " + s.String()}
	if name, ok := strings.CutPrefix(s.Name, wire.CacheLogPrefix); ok {
		e.Message = fmt.Sprintf("cache %s/%s not found", s.Namespace, name)
	}
	return e
}

// Topology returns the brokers of the cluster. For a standalone broker it returns an *UnsupportedError.
func (c *Client) Topology(ctx context.Context) ([]Broker, error) {
	cn, err := c.pool.Get(ctx, "", false)
	if err != nil {
		return nil, err
	}
	return cn.topology(ctx)
}

func (cn *conn) topology(ctx context.Context) ([]Broker, error) {
	if !cn.features.Has(wire.FeatureTopology) {
		return nil, &UnsupportedError{What: "topology"}
	}
	m, err := cn.request(ctx, &wire.Topology{})
	if err != nil {
		return nil, err
	}
	view, ok := m.(*wire.TopologyView)
	if !ok {
		return nil, unexpectedResponse("topology", m)
	}
	brokers := make([]Broker, len(view.Brokers))
	for i, b := range view.Brokers {
		brokers[i] = Broker{NodeID: b.NodeID, Addr: b.Addr}
	}
	return brokers, nil
}

// ShardOwners returns the leader of each shard of a stream.
func (c *Client) ShardOwners(ctx context.Context, s Stream) ([]ShardOwner, error) {
	if err := s.validate(); err != nil {
		return nil, err
	}
	cn, err := c.pool.Get(ctx, "", false)
	if err != nil {
		return nil, err
	}
	if !cn.features.Has(wire.FeatureShardOwners) {
		return nil, &UnsupportedError{What: "shard_owners"}
	}
	m, err := cn.request(ctx, &wire.ShardOwners{
		TenantID: c.cfg.Tenant, Namespace: s.Namespace, Name: s.Name, Kind: wire.OwnersOfStream, RequestID: 1,
	})
	if err != nil {
		return nil, err
	}
	view, ok := m.(*wire.ShardOwnersView)
	if !ok {
		return nil, unexpectedResponse("shard_owners", m)
	}
	owners := make([]ShardOwner, len(view.Owners))
	for i, o := range view.Owners {
		owners[i] = ShardOwner{Shard: o.Shard, NodeID: o.NodeID, Addr: o.Addr, Generation: o.Generation, Unavailable: o.Unavailable}
	}
	return owners, nil
}
