package mirror

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"felix.dev/felix/broker/admin"
)

const fencedReason = "its standby was promoted by force, so it can have records that exist nowhere else"

// fenceID is the successor with which a forced promotion demotes its source. No stream has that incarnation, so the
// source can neither follow the promoted stream nor take part in a planned promotion.
func fenceID(promoted *admin.Stream) string {
	sum := sha256.Sum256([]byte(promoted.Incarnation))
	return hex.EncodeToString(sum[:16])
}

func wasFencedBy(st, promoted *admin.Stream) bool { return st.Mirror.Peer == fenceID(promoted) }

// failoverSupersedes reports whether, of two writable and related streams, the target is known to be production. If
// both were promoted by force from one history, their turns do not show which promotion came last.
func (p pair) failoverSupersedes() bool {
	src, dst := p.src.Mirror, p.dst.Mirror
	return dst.Reason == admin.RoleFailover && src.Turn < dst.Turn && (!src.Forced || !p.isPeer())
}

// failoverLeftStranger reports whether the source accepts writes beside the result of a failover, but is another stream
// than the failover replaced. It was recreated or restored, or --source is wrong, so only a user can decide to fence it.
func (p pair) failoverLeftStranger() bool {
	return p.src != nil && p.dst != nil && !p.src.Mirror.Standby && !p.dst.Mirror.Standby && p.dst.Mirror.Reason == admin.RoleFailover && !p.isRelated()
}

// needsFence reports whether the source accepts writes although a forced promotion of the target, past or planned,
// supersedes it.
func (p pair) needsFence() bool {
	if p.src == nil || p.dst == nil || p.isSame() || p.src.Mirror.Standby || !p.isRelated() {
		return false
	}
	src, dst := p.src.Mirror, p.dst.Mirror
	return dst.Standby && src.Turn <= dst.Turn || !dst.Standby && dst.Forced && src.Turn < dst.Turn
}

// fenceRequest returns the demotion of the source. Without a log that could have diverged, the source follows the target.
func (p pair) fenceRequest() admin.DemoteRequest {
	req := admin.DemoteRequest{Incarnation: p.src.Incarnation, Epoch: p.src.Mirror.Epoch, Successor: fenceID(p.dst), Force: true}
	if logShards(p.dst) == 0 && p.isRelated() {
		req.Successor = p.dst.Incarnation
	}
	return req
}

// Unfenced returns the names of the streams that were promoted by force and whose source may accept writes.
func (m *Mirror) Unfenced(ctx context.Context) []admin.Name {
	c := catalogs{target: listing{}.refresh(ctx, m.Target)}
	names := slices.DeleteFunc(c.names(nil), func(n admin.Name) bool {
		role := c.target.streams[n].Mirror
		return role.Standby || !role.Forced
	})
	if len(names) > 0 {
		c.source = m.listLostSource(ctx)
	}
	return slices.DeleteFunc(names, func(n admin.Name) bool { return c.source.streams != nil && !c.pair(n).needsFence() })
}

// Fence makes the source of a stream that was promoted by force read-only, and discards nothing.
func (m *Mirror) Fence(ctx context.Context, name admin.Name) error {
	return m.fence(ctx, name, func(p pair) bool { return p.needsFence() || p.failoverLeftStranger() })
}

// fence demotes a writable source if superseded confirms that for new descriptions of both streams.
func (m *Mirror) fence(ctx context.Context, name admin.Name, superseded func(pair) bool) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return retry(ctx, func(ctx context.Context) error {
		p, err := m.describePair(ctx, name)
		switch {
		case err != nil || p.src == nil || p.dst == nil:
			return cmp.Or(err, errChanged)
		case p.src.Mirror.Standby && !wasFencedBy(p.src, p.dst):
			return nil
		case p.dst.Mirror.Standby, !p.src.Mirror.Standby && !superseded(p):
			return conflict("no forced promotion of the target supersedes the source")
		}
		_, err = m.Source.DemoteStream(ctx, name, p.fenceRequest())
		return err
	})
}
