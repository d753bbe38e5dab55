package mirror

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/copy/adminretry"
	"felix.dev/felix/internal/format/mirrorstatus"
	"felix.dev/felix/internal/rules/oldbroker"
)

// listTimeout limits a request for stream descriptions.
const listTimeout = 15 * time.Second

var (
	errSameCluster          = errors.New("the source and the target are the same cluster; --source must name the other cluster")
	errDeletedAfterFailover = errors.New("the stream was deleted here after a failover; the other cluster can have the only copy: bring its old records back with 'felix mirror resync', or " +
		backUpFirst + "delete it in the other cluster")
)

// Mirror connects a target cluster to its source. Its fields must not change while it is in use.
type Mirror struct {
	// Source may be nil for Status, Standbys, PreviewForce and ForcePromote.
	Source, Target *admin.Client
	// Streams defaults to all streams that the source's token can see.
	Streams []admin.Name
	// KeepSource makes a forced promotion a drill, which leaves the source writable.
	KeepSource bool
	// Log, if set, receives changes of state.
	Log *slog.Logger
	// Started, if set, is called by Run with a function that returns the current status without blocking.
	Started func(report func() mirrorstatus.Report)
}

func (m *Mirror) log() *slog.Logger {
	if m.Log == nil {
		return slog.New(slog.DiscardHandler)
	}
	return m.Log
}

// listing contains the streams and caches of one cluster. After an error, it retains those of the last success.
type listing struct {
	streams map[admin.Name]*admin.Stream
	at      time.Time // when the last successful request began
	err     error
}

func (l listing) refresh(ctx context.Context, c *admin.Client) listing {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	readiness, err := c.Readiness(ctx)
	if err == nil {
		err = adminretry.CheckReady(readiness)
	}
	at := time.Now()
	var entries []admin.Stream
	if err == nil {
		entries, err = c.Entries(ctx)
	}
	if err != nil {
		if c.HTTP != nil { // a load balancer may select another broker for new connections
			c.HTTP.CloseIdleConnections()
		}
		return listing{l.streams, l.at, explainRevoked(err)}
	}
	l = listing{streams: make(map[admin.Name]*admin.Stream, len(entries)), at: at}
	for _, st := range entries {
		l.streams[st.Spec.Name] = &st
	}
	return l
}

// catalogs contains the listings of both clusters.
type catalogs struct{ source, target listing }

// list reads the source first, so that a standby that keeps up has no lag.
func (m *Mirror) list(ctx context.Context, c catalogs) (catalogs, error) {
	if m.Source != nil {
		c.source = c.source.refresh(ctx, m.Source)
	}
	c.target = c.target.refresh(ctx, m.Target)
	for name := range c.source.streams {
		if c.pair(name).isSame() {
			return c, errSameCluster
		}
	}
	return c, nil
}

func (c catalogs) pair(name admin.Name) pair {
	return pair{c.source.streams[name], c.target.streams[name]}
}

// names returns the mirrored streams in order.
func (c catalogs) names(selected []admin.Name) []admin.Name {
	names := slices.Clone(selected)
	if len(selected) == 0 {
		names = slices.Collect(maps.Keys(c.source.streams))
		for name, st := range c.target.streams {
			if st.Mirror.Peer != "" {
				names = append(names, name)
			}
		}
	}
	slices.SortFunc(names, compareNames)
	return slices.DeleteFunc(slices.Compact(names), admin.Name.IsCache)
}

func compareNames(a, b admin.Name) int { return strings.Compare(a.String(), b.String()) }

// describe returns a stream, or nil if the cluster lacks it.
func describe(ctx context.Context, c *admin.Client, name admin.Name) (*admin.Stream, error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	switch st, err := c.Stream(ctx, name); {
	case hasCode(err, admin.CodeNotFound):
		return nil, nil
	case err != nil:
		return nil, err
	default:
		return &st, nil
	}
}

func (m *Mirror) describePair(ctx context.Context, name admin.Name) (pair, error) {
	dst, err := describe(ctx, m.Target, name)
	if err != nil {
		return pair{}, wrap("target", err)
	}
	return m.pairWith(ctx, name, dst)
}

// pairWith describes the source of the target's stream.
func (m *Mirror) pairWith(ctx context.Context, name admin.Name, dst *admin.Stream) (pair, error) {
	src, err := describe(ctx, m.Source, name)
	if err != nil {
		return pair{}, wrap("source", err)
	}
	p := pair{src, dst}
	if p.isSame() {
		return p, errSameCluster
	}
	return p, nil
}

// copySettings creates or updates the standby, and returns the pair with its new description.
func (m *Mirror) copySettings(ctx context.Context, p pair) (pair, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if p.dst == nil {
		return m.createStandby(ctx, p.src, false)
	}
	update, needed, err := admin.NewStandbyUpdate(*p.dst, *p.src)
	if err != nil || !needed {
		return p, err
	}
	st, err := m.Target.UpdateStandby(ctx, p.src.Spec.Name, update)
	if err != nil {
		return p, fmt.Errorf("copy the settings: %w", err)
	}
	return pair{p.src, &st}, nil
}

// createStandby copies a source that a failover has superseded only for a resync.
func (m *Mirror) createStandby(ctx context.Context, src *admin.Stream, resync bool) (pair, error) {
	req, err := m.standbyRequest(ctx, src, resync)
	if err != nil {
		return pair{src: src}, err
	}
	st, err := m.Target.CreateStandby(ctx, req)
	switch {
	case hasReason(err, admin.ReasonSuperseded):
		return pair{src: src}, errDeletedAfterFailover
	case err != nil:
		return pair{src: src}, fmt.Errorf("create the standby: %w", explainOldRelease(err))
	}
	return pair{src, &st}, nil
}

// standbyRequest also checks that the source's release and token permit copying.
func (m *Mirror) standbyRequest(ctx context.Context, src *admin.Stream, resync bool) (admin.StandbyRequest, error) {
	if logShards(src) > 0 {
		if _, err := m.Source.ReadBounds(ctx, sourceRef(src, 0)); err != nil {
			return admin.StandbyRequest{}, fmt.Errorf("read the source: %w", explainOldRelease(err))
		}
	}
	req, err := admin.NewStandbyRequest(*src)
	req.Incomplete = pair{src: src}.lagRecords() > 0 || unavailableShard(src, "source") != "" // such a shard can have records
	req.Resync, req.SourceCreatedAt = resync, src.CreatedAt
	return req, err
}

func explainOldRelease(err error) error {
	if admin.IsUnknownPath(err) {
		return fmt.Errorf("the broker does not support mirrors and must be upgraded: %w", err)
	}
	return err
}

func sourceRef(st *admin.Stream, shard int) admin.ShardRef {
	return admin.ShardRef{Name: st.Spec.Name, Incarnation: st.Incarnation, Shard: uint32(shard), PageVersion: admin.StoredPages}
}

func hasCode(err error, code admin.Code) bool { return errors.Is(err, &admin.Error{Code: code}) }

func hasReason(err error, reason string) bool {
	e, ok := errors.AsType[*admin.Error](err)
	return ok && e.Detail != nil && e.Detail.Reason == reason
}

// reversed returns the mirror in the other direction.
func (m *Mirror) reversed() *Mirror { return &Mirror{Source: m.Target, Target: m.Source, Log: m.Log} }

// updateRole applies an update that changes no settings to the target's stream, unless its role has changed.
func (m *Mirror) updateRole(ctx context.Context, dst *admin.Stream, update admin.StandbyUpdate) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	update.Incarnation, update.Epoch = dst.Incarnation, dst.Mirror.Epoch
	_, err := m.Target.UpdateStandby(ctx, dst.Spec.Name, update)
	return err
}

// lacksReasons reports whether err shows that a broker's release or format version cannot store the reason of a role.
func lacksReasons(err error) bool {
	return hasReason(err, admin.ReasonNotFinalized) || hasCode(err, admin.CodeInvalidRequest) && oldbroker.RejectsField(err.Error(), "role_reason")
}
