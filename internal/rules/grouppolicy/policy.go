package grouppolicy

import (
	"cmp"
	"time"
)

// BuiltInBackoffMS is the first delay if neither a group nor the brokers set one.
const BuiltInBackoffMS = 1000

// Policy has the fields of wire.GroupPolicy. A zero field is unset.
type Policy struct {
	MaxAttempts                           uint32
	BackoffMS, MaxBackoffMS, VisibilityMS uint64
}

// New returns a policy with durations that are not negative. It rounds them up, because zero means unset.
func New[D ~int64](maxAttempts uint32, backoff, maxBackoff, visibility D) Policy {
	ms := func(d D) uint64 { return (uint64(d) + uint64(time.Millisecond) - 1) / uint64(time.Millisecond) }
	return Policy{MaxAttempts: maxAttempts, BackoffMS: ms(backoff), MaxBackoffMS: ms(maxBackoff), VisibilityMS: ms(visibility)}
}

// Durations is the inverse of New.
func Durations[D ~int64](p Policy) (backoff, maxBackoff, visibility D) {
	const ms = uint64(time.Millisecond)
	return D(p.BackoffMS * ms), D(p.MaxBackoffMS * ms), D(p.VisibilityMS * ms)
}

// Resolve returns a group's own policy with every field set.
func Resolve(own, brokerDefault Policy) Policy {
	// With these, the attempts of a record span more than seven minutes, whether they fail at once or expire.
	builtIn := Policy{MaxAttempts: 15, BackoffMS: BuiltInBackoffMS, MaxBackoffMS: 60_000, VisibilityMS: 30_000}
	return own.fill(brokerDefault.fill(builtIn))
}

// fill sets the unset fields from a complete policy, and keeps the backoff within the maximum.
func (p Policy) fill(from Policy) Policy {
	p.MaxAttempts = cmp.Or(p.MaxAttempts, from.MaxAttempts)
	p.VisibilityMS = cmp.Or(p.VisibilityMS, from.VisibilityMS)
	p.MaxBackoffMS = cmp.Or(p.MaxBackoffMS, max(p.BackoffMS, from.MaxBackoffMS))
	p.BackoffMS = cmp.Or(p.BackoffMS, min(p.MaxBackoffMS, from.BackoffMS))
	return p
}
