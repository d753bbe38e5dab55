package groups

import (
	"cmp"
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/rules/grouppolicy"
)

const (
	// legacyAttempts is the default limit on deliveries in format version 1.
	legacyAttempts = 5

	minVisibilityMS = 100
	// oversizeRetryMS is the delay until the next attempt to make a dead letter of a record that cannot be delivered.
	oversizeRetryMS = 30_000
	// suspectExpiries is the number of uncounted expiries that make a record a suspect. One expiry usually means that a
	// worker was stopped for a reason unrelated to its records.
	suspectExpiries = 2
)

// settings are the same on all shards of a group. Shard 0 stores a change first, and the highest revision wins.
type settings struct {
	revision      uint64
	policy        wire.GroupPolicy // zero fields select the defaults
	ordered       bool
	createdShards uint32
}

func (g *group) effectivePolicy() wire.GroupPolicy {
	return wire.GroupPolicy(grouppolicy.Resolve(grouppolicy.Policy(g.policy), g.at.defaultPolicy))
}

// retriesAtOnce reports whether a nacked record is available without a delay. Clients that predate policies expect it in
// their next poll. A maximum of 1 ms stands for no delay, because zero means unset.
func (g *group) retriesAtOnce(e *entry) bool {
	unset := g.policy.BackoffMS == 0 && g.at.defaultPolicy.BackoffMS <= grouppolicy.BuiltInBackoffMS
	return e.limit != 0 || e.failures == 0 && unset || g.effectivePolicy().MaxBackoffMS == 1
}

// ValidatePolicy returns an error if a duration of p is out of range.
func ValidatePolicy(p wire.GroupPolicy) error {
	switch {
	case max(p.BackoffMS, p.MaxBackoffMS, p.VisibilityMS) > maxDelayMS:
		return invalidError("the backoff, maximum backoff and visibility of a group are limited to 12h")
	case p.VisibilityMS != 0 && p.VisibilityMS < minVisibilityMS:
		return invalidError("the visibility of a group must be at least %d ms, got %d ms", minVisibilityMS, p.VisibilityMS)
	case p.MaxBackoffMS != 0 && p.MaxBackoffMS < p.BackoffMS:
		return invalidError("the maximum backoff of %d ms is below the initial backoff of %d ms", p.MaxBackoffMS, p.BackoffMS)
	}
	return nil
}

// backoff returns the delay in milliseconds after a record's latest failure. The jitter depends only on the record.
func (g *group) backoff(e *entry) uint64 {
	p := g.effectivePolicy()
	delay := min(p.BackoffMS<<min(max(e.failures, 1)-1, 32), p.MaxBackoffMS)
	var seed [12]byte
	binary.BigEndian.PutUint64(seed[:], e.offset)
	binary.BigEndian.PutUint32(seed[8:], e.failures)
	return delay - xxhash.Sum64(seed[:])%(delay/5+1)
}

func (g *group) attemptLimit(e *entry) uint32 {
	return cmp.Or(e.limit, g.effectivePolicy().MaxAttempts)
}

// expire makes a record available if its claim or delay has ended.
func (g *group) expire(e *entry) {
	if e.deadline == 0 || e.deadline > g.at.now {
		return
	}
	if e.status == claimed {
		g.chargeExpiry(e)
	}
	e.set(available, 0)
}

// chargeExpiry accounts for a claim that its consumer never settled.
func (g *group) chargeExpiry(e *entry) {
	switch limit := g.attemptLimit(e); {
	case g.legacy:
	case e.owner == runOwner: // the consumer may have been at any record of the run
	case e.has(expiryCounts):
		if e.failures++; e.has(suspect) {
			e.failures, e.expiries = e.failures+uint32(e.expiries), 0
		}
		if e.failures >= limit {
			e.flags |= exhausted
		}
	default:
		e.expiries = min(e.expiries+1, suspectExpiries)
		if e.expiries == suspectExpiries || e.failures+uint32(e.expiries)+1 >= limit {
			e.flags |= suspect
		}
	}
	e.flags &^= expiryCounts
}

// configure applies a request to shard 0.
func (g *group) configure(m *wire.GroupConfigure) (*wire.GroupConfigured, error) {
	policy, ordered := m.Policy, m.Ordered != nil && *m.Ordered
	switch m.Mode {
	case wire.GroupCreate, wire.GroupApply:
	case wire.GroupUpdate:
		if !g.exists {
			return nil, notFoundError(m.Group)
		}
		policy = wire.GroupPolicy{
			MaxAttempts: cmp.Or(policy.MaxAttempts, g.policy.MaxAttempts), VisibilityMS: cmp.Or(policy.VisibilityMS, g.policy.VisibilityMS),
			BackoffMS: cmp.Or(policy.BackoffMS, g.policy.BackoffMS), MaxBackoffMS: cmp.Or(policy.MaxBackoffMS, g.policy.MaxBackoffMS),
		}
		ordered = ordered || m.Ordered == nil && g.ordered
	default:
		return nil, invalidError("unknown mode %.32q", m.Mode)
	}
	if err := ValidatePolicy(policy); err != nil {
		return nil, err
	}
	created := !g.exists
	if created {
		start := startOrEarliest(m.Start)
		if start.Kind == wire.StartOffset && g.at.shards > 1 {
			return nil, invalidError("a start offset requires a stream with one shard; create the group, then seek each shard")
		}
		if err := g.seek(start, nil); err != nil {
			return nil, err
		}
	}
	if created || m.Mode != wire.GroupCreate && (policy != g.policy || ordered != g.ordered) {
		// The time makes the revision exceed those of a deleted group that still exists on another shard.
		g.revision, g.legacy = max(g.revision+1, g.at.now), false
		g.setPolicy(policy)
		g.setOrdered(ordered)
	}
	return &wire.GroupConfigured{RequestID: m.RequestID, Created: created, Policy: g.effectivePolicy(), Ordered: g.ordered}, nil
}

// setPolicy replaces the policy. Lowering the maximum backoff also shortens the delays that have begun, so that a
// mistaken policy does not keep a record, or the key behind it, waiting.
func (g *group) setPolicy(p wire.GroupPolicy) {
	before := g.effectivePolicy().MaxBackoffMS
	g.policy = p
	limit := g.effectivePolicy().MaxBackoffMS
	if limit >= before {
		return
	}
	for e := range g.entries(nil) {
		if e.status == delayed {
			e.deadline = min(e.deadline, g.at.now+limit)
		}
	}
}

func startOrEarliest(start *wire.Start) wire.Start {
	if start == nil {
		return wire.Start{Kind: wire.StartEarliest}
	}
	return *start
}

// pull copies the settings of another shard if they are newer, and creates the group at start if it is missing. A shard that is newer than the
// group starts at its oldest record.
func (g *group) pull(parent *wire.GroupSettings, start *wire.Start) error {
	switch {
	case !parent.Exists:
	case !g.exists:
		if g.at.index >= parent.CreatedShards {
			start = nil
		}
		return g.seek(startOrEarliest(start), parent)
	case parent.Revision > g.revision:
		g.revision = parent.Revision
		g.setPolicy(parent.Policy)
		g.setOrdered(parent.Ordered)
	}
	return nil
}

func (g *group) report() *wire.GroupSettings {
	return &wire.GroupSettings{
		Exists: g.exists, Revision: g.revision, Policy: g.policy, Ordered: g.ordered, CreatedShards: g.createdShards,
	}
}
