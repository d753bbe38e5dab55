package pki

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"felix.dev/felix/internal/base/certs"
)

const (
	// copyTimeout is how long PhaseTrustBoth waits for the copies of the bundle. A namespace that rejects every write
	// must not keep an expiring or compromised CA in use.
	copyTimeout = time.Hour
	// copyGrace is how long the operator must have run before copyTimeout applies, because a stopped operator updates no copy.
	copyGrace = 10 * time.Minute
	// maxNamedCopies limits the ConfigMaps that a message names.
	maxNamedCopies = 10
)

// BundleCopy is a ConfigMap that gives the CA bundle to the clients in its namespace.
type BundleCopy struct {
	Namespace, Name string
	Bundle          []byte
	// Written is when Bundle was last written, or zero if that is unknown.
	Written time.Time
}

// awaitCopies returns the value for Output.Waits until every copy has had the next CA for Input.Hold. After the timeout
// it returns a warning instead. Later phases need no such wait, because they add no CA to the bundle.
func (s *caState) awaitCopies(in *Input) (waits string, warnings []Event) {
	var pending []string
	for _, c := range in.Copies {
		trusted, _ := certs.Parse(c.Bundle) // an unparsable bundle lacks the CA
		if !slices.ContainsFunc(trusted, s.next.cert.Equal) || in.Now.Sub(c.Written) < in.Hold {
			pending = append(pending, c.Namespace+"/"+c.Name)
		}
	}
	if len(pending) == 0 {
		return "", nil
	}
	slices.Sort(pending)
	if more := len(pending) - maxNamedCopies; more > 0 {
		pending = append(pending[:maxNamedCopies], fmt.Sprintf("and %d more", more))
	}
	copies := "these ConfigMaps: " + strings.Join(pending, ", ")

	deadline := s.phaseStart.Add(copyTimeout)
	if earliest := in.ActiveSince.Add(copyGrace); earliest.After(deadline) {
		deadline = earliest
	}
	if in.Now.Before(deadline) {
		return fmt.Sprintf("waiting until %s at the latest for clients to receive the new CA from %s", deadline.UTC().Format(time.RFC3339), copies), nil
	}
	return "", []Event{{Reason: EventCANotPublished, Warning: true, Message: "the rotation continues, although some clients may be unable to connect; " +
		"check the status of the FelixBroker, FelixStreams and FelixCaches; the new CA did not arrive in time in " + copies}}
}
