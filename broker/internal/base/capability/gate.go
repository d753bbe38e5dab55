package capability

import (
	"fmt"
	"sync/atomic"
)

// Gate stores a broker's supported version and its deployment's finalized version. A nil Gate, as on a relay, enables
// every capability.
type Gate struct {
	supported        Version
	finalized        atomic.Int64
	finalizeImplicit func() error
}

// NewGate returns a gate that is finalized at Baseline.
func NewGate(supported Version) *Gate {
	g := &Gate{supported: supported}
	g.finalized.Store(int64(Baseline))
	return g
}

// OnImplicit sets the function with which Require finalizes the version Implicit. The function may wait for the local
// disk, but not for the network. Call OnImplicit before the gate is shared.
func (g *Gate) OnImplicit(finalize func() error) { g.finalizeImplicit = finalize }

// Supported returns the highest version that this broker can read and write.
func (g *Gate) Supported() Version { return g.supported }

// Finalized returns the highest version that this broker may write.
func (g *Gate) Finalized() Version { return Version(g.finalized.Load()) }

// Advance raises the finalized version to v, which the caller has stored. It ignores a lower version.
func (g *Gate) Advance(v Version) {
	for old := g.Finalized(); old < v; old = g.Finalized() {
		g.finalized.CompareAndSwap(int64(old), int64(v))
	}
}

// Enabled reports whether the formats of c may be written. Unlike Require, it never finalizes or blocks. Use it for
// background work.
func (g *Gate) Enabled(c Capability) bool { return g == nil || g.Finalized() >= c.Version() }

// Require returns a *NotFinalizedError unless the formats of c may be written. Use it when a user requests the feature.
// If c needs no version above [Implicit], Require first tries to finalize that version.
func (g *Gate) Require(c Capability) error {
	if g.Enabled(c) || c == Test && g.supported < testVersion {
		return nil
	}
	var cause error
	if c.Version() <= Implicit && g.finalizeImplicit != nil {
		if cause = g.finalizeImplicit(); cause == nil {
			return nil
		}
	}
	return &NotFinalizedError{Capability: c, Finalized: g.Finalized(), Cause: cause}
}

// CheckSupported returns a *TooOldError if the deployment's finalized version exceeds the broker's supported version.
func CheckSupported(supported, finalized Version) error {
	if finalized > supported {
		return &TooOldError{Supported: supported, Finalized: finalized}
	}
	return nil
}

// Reason is the machine-readable cause that the client protocol and the admin API report for a NotFinalizedError.
const Reason = "not_finalized"

// NotFinalizedError reports a request for a feature whose version is not finalized. Nothing was changed.
type NotFinalizedError struct {
	Capability Capability
	Finalized  Version
	// Cause is the error of the implicit finalization. It is nil if the version must be finalized explicitly.
	Cause error
}

func (e *NotFinalizedError) Error() string {
	text := fmt.Sprintf("format version %d is required for %s, but the deployment is finalized at version %d",
		e.Capability.Version(), e.Capability, e.Finalized)
	if e.Cause != nil {
		text += fmt.Sprintf(" (%v)", e.Cause)
	}
	return text + ": upgrade all brokers to " + e.Capability.Version().release() + ", then run 'felix cluster finalize' or 'kubectl felix finalize'"
}

// TooOldError reports that a broker must not run, because it does not support the deployment's finalized version.
type TooOldError struct{ Supported, Finalized Version }

func (e *TooOldError) Error() string {
	return fmt.Sprintf("the deployment is finalized at format version %d, but this release supports only version %d: upgrade the broker",
		e.Finalized, e.Supported)
}
