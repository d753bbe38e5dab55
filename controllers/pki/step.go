package pki

import (
	"crypto/x509"
	"fmt"
	"maps"
	"time"

	"felix.dev/felix/internal/base/certs"
)

// rotationPollInterval is the delay between steps during a rotation, because brokers' reports trigger no watch event.
const rotationPollInterval = 5 * time.Second

// Step computes the desired contents of the Secrets without modifying its input. Unchanged contents are returned byte
// for byte, so a second step changes nothing. After an error the caller must write nothing, and may retry.
func Step(in Input) (Output, error) {
	if in.Hold <= 0 {
		in.Hold = DefaultHold
	}
	s := readState(in.CA)
	var out Output
	if err := s.advancePhase(&in, &out); err != nil {
		return Output{}, fmt.Errorf("pki: %w", err)
	}
	leaves, err := s.issueAll(&in, &out)
	if err != nil {
		return Output{}, fmt.Errorf("pki: %w", err)
	}
	if s.phase == PhaseSignNew {
		// finishRotation runs after issueAll, because it compares the brokers' reports with the new leaves.
		s.finishRotation(&in, &out, leaves)
	}
	out.Bundle = certs.Encode(s.trustedCAs()...)
	for name, d := range out.Leaves {
		out.Leaves[name] = d.withBundle(out.Bundle)
	}
	if out.CA, err = s.encode(in.CA); err != nil {
		return Output{}, fmt.Errorf("pki: %w", err)
	}
	out.Phase = s.phase
	s.fillSummary(&in, &out, leaves)
	return out, nil
}

// advancePhase performs the phase transitions that do not depend on the leaves.
func (s *caState) advancePhase(in *Input, out *Output) error {
	record := func(events []Event, err error) error {
		out.Events = append(out.Events, events...)
		return err
	}
	if s.current == nil && s.next == nil {
		if err := record(s.bootstrap(in)); err != nil {
			return err
		}
	}
	if s.phase == PhaseStable || s.phase == PhaseSignNew && s.current.invalidAt(in.Now) {
		if err := record(s.startRotation(in)); err != nil {
			return err
		}
	}
	if s.phase != PhaseTrustBoth {
		return nil
	}
	if s.current != nil && s.current.invalidAt(in.Now) {
		// No connection can be verified with the current CA, so waiting would only prolong the outage.
		return record(s.promoteNext(in.Now), nil)
	}
	out.Waits = s.holdMessage(in)
	if out.Waits == "" {
		out.Waits = in.pendingBrokers(s.phaseStart, trustsAll(s.trustedCAs()))
	}
	var warnings []Event
	if out.Waits == "" {
		out.Waits, warnings = s.awaitCopies(in)
	}
	if out.Waits == "" {
		return record(append(warnings, s.promoteNext(in.Now)...), nil)
	}
	return nil
}

// finishRotation ends the rotation once Input.Hold has elapsed and all running brokers use leaves from the new CA.
func (s *caState) finishRotation(in *Input, out *Output, leaves map[string]*x509.Certificate) {
	out.Waits = s.holdMessage(in)
	if out.Waits == "" {
		out.Waits = in.pendingBrokers(s.phaseStart, servesLeaves(leaves))
	}
	if out.Waits == "" {
		out.Events = append(out.Events, s.dropPrevious(in.Now)...)
	}
}

// holdMessage returns the value for Output.Waits until the phase has lasted Input.Hold, and "" afterwards.
func (s *caState) holdMessage(in *Input) string {
	if until := s.phaseStart.Add(in.Hold); in.Now.Before(until) {
		return "waiting until " + until.UTC().Format(time.RFC3339) + " for clients to reload the CA bundle"
	}
	return ""
}

// issueAll fills out.Leaves, reissuing a leaf if reissueReason or acceptsIssuer requires it. It returns all leaves.
func (s *caState) issueAll(in *Input, out *Output) (map[string]*x509.Certificate, error) {
	out.Leaves = make(map[string]Data, len(in.Wanted))
	certificates := make(map[string]*x509.Certificate, len(in.Wanted))
	for _, l := range in.Wanted {
		d := in.Leaves[l.Name]
		cert, cause := reissueReason(d, l, in.Now, in.RenewBefore)
		if cause == "" && !s.acceptsIssuer(cert) {
			cause = "the previous certificate was signed by a different CA"
		}
		if cause != "" {
			fresh, c, err := issueLeaf(s.signer(), l, in.Now, in.Duration)
			if err != nil {
				return nil, err
			}
			cert = c
			merged := maps.Clone(d) // preserve other keys in the Secret
			if merged == nil {
				merged = Data{}
			}
			maps.Copy(merged, fresh)
			d = merged
			out.Events = append(out.Events, Event{Reason: EventIssued, Message: fmt.Sprintf(
				"issued %s certificate %s, valid until %s: %s", l.Name, formatSerial(cert), cert.NotAfter.UTC().Format(time.RFC3339), cause)})
		}
		out.Leaves[l.Name], certificates[l.Name] = d, cert
	}
	return certificates, nil
}

// acceptsIssuer reports whether the CA that signed a leaf is acceptable. During PhaseTrustBoth, any trusted CA is
// acceptable. In other phases, only the signing CA is.
func (s *caState) acceptsIssuer(cert *x509.Certificate) bool {
	if s.signer().hasSigned(cert) {
		return true
	}
	if s.phase != PhaseTrustBoth {
		return false
	}
	for _, c := range s.trustedCAs() {
		if cert.CheckSignatureFrom(c) == nil {
			return true
		}
	}
	return false
}

func (s *caState) fillSummary(in *Input, out *Output, leaves map[string]*x509.Certificate) {
	ca := s.signer()
	out.Certificates = []Certificate{describeCertificate(NameCA, ca.cert)}
	out.Next = ca.renewAt()
	for _, l := range in.Wanted {
		cert := leaves[l.Name]
		out.Certificates = append(out.Certificates, describeCertificate(l.Name, cert))
		if at := renewAt(cert, in.RenewBefore); at.Before(out.Next) {
			out.Next = at
		}
	}
	if s.phase != PhaseStable || in.Rotate != "" && in.Rotate != s.handledRequest {
		out.Next = in.Now.Add(rotationPollInterval)
	}
}

func describeCertificate(name string, c *x509.Certificate) Certificate {
	return Certificate{Name: name, Serial: formatSerial(c), NotBefore: c.NotBefore, NotAfter: c.NotAfter}
}
