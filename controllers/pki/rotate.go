package pki

import (
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/base/certs"
)

// reportTimeout is how long a rotation phase waits for running brokers that do not report their certificates, such as
// those of an older release. It then ignores them, because the kubelet has long since updated their files.
const reportTimeout = time.Hour

// Event reasons.
const (
	EventCACreated      = "CACreated"
	EventCARotating     = "CARotating"
	EventCARotated      = "CARotated"
	EventCALost         = "CALost"
	EventCANotPublished = "CANotPublished"
	EventIssued         = "CertificateIssued"
)

// bootstrap creates the first CA or replaces a lost one. A lost CA's certificate is recovered from the leaf Secrets
// and stays trusted until the rotation completes.
func (s *caState) bootstrap(in *Input) ([]Event, error) {
	ca, err := newAuthority(in.Now, in.Duration)
	if err != nil {
		return nil, err
	}
	for _, leaf := range in.Wanted {
		certificates, err := certs.Parse(in.Leaves[leaf.Name][KeyBundle])
		if err != nil {
			continue
		}
		for _, c := range certificates {
			if c.IsCA && in.Now.Before(c.NotAfter) && !slices.ContainsFunc(s.previous, c.Equal) {
				s.previous = append(s.previous, c)
			}
		}
	}
	s.phaseStart, s.handledRequest = in.Now, in.Rotate
	if len(s.previous) == 0 {
		s.current, s.next, s.phase = ca, nil, PhaseStable
		return []Event{{Reason: EventCACreated, Message: "created CA " + formatSerial(ca.cert)}}, nil
	}
	s.next, s.phase = ca, PhaseTrustBoth
	return []Event{{Reason: EventCALost, Warning: true, Message: fmt.Sprintf(
		"the CA private key is missing or invalid; rotating to CA %s, and trusting the old CA until all brokers use the new CA", formatSerial(ca.cert))}}, nil
}

// startRotation starts a rotation if one was requested, or if the current CA is due for renewal or not valid yet.
func (s *caState) startRotation(in *Input) ([]Event, error) {
	var cause string
	switch {
	case in.Rotate != "" && in.Rotate != s.handledRequest:
		cause = "the " + RotateAnnotation + " annotation changed"
	case !in.Now.Before(s.current.renewAt()):
		cause = "the current CA expires on " + s.current.cert.NotAfter.UTC().Format(time.DateOnly)
	case in.Now.Before(s.current.cert.NotBefore):
		cause = "the current CA is not valid before " + s.current.cert.NotBefore.UTC().Format(time.DateOnly)
	default:
		return nil, nil
	}
	next, err := newAuthority(in.Now, in.Duration)
	if err != nil {
		return nil, err
	}
	s.next, s.phase, s.phaseStart, s.handledRequest = next, PhaseTrustBoth, in.Now, in.Rotate
	return []Event{{Reason: EventCARotating, Message: fmt.Sprintf("rotating to CA %s from CA %s because %s", formatSerial(next.cert), formatSerial(s.current.cert), cause)}}, nil
}

// promoteNext switches signing to the next CA, and keeps the former signing CA trusted.
func (s *caState) promoteNext(now time.Time) []Event {
	if s.current != nil {
		s.previous = append(s.previous, s.current.cert)
	}
	s.current, s.next, s.phase, s.phaseStart = s.next, nil, PhaseSignNew, now
	return []Event{{Reason: EventCARotating, Message: "CA " + formatSerial(s.current.cert) + " now signs certificates; the previous CA is still trusted"}}
}

// dropPrevious stops trusting the previous CAs, which completes the rotation.
func (s *caState) dropPrevious(now time.Time) []Event {
	s.previous, s.phase, s.phaseStart = nil, PhaseStable, now
	return []Event{{Reason: EventCARotated, Message: "CA rotation is complete; only CA " + formatSerial(s.current.cert) + " is trusted"}}
}

// brokerCheck is a requirement that every broker's reported certificates must meet before the next phase.
type brokerCheck struct {
	description string
	applies     func(admin.Certificate) bool // selects the certificates to check
	passes      func(admin.Certificate) bool // checks a selected certificate
}

// pendingBrokers describes the running brokers that do not pass a check yet, or returns "" if the phase may end.
func (in *Input) pendingBrokers(since time.Time, t brokerCheck) string {
	if in.Brokers == nil {
		return "broker status is unavailable; cannot verify that every broker " + t.description
	}
	var pending, unreported []string
	for i := range in.Brokers {
		b := &in.Brokers[i]
		if !b.Up {
			continue // a stopped broker loads the current files when it starts
		}
		var certificates []admin.Certificate
		if b.Facts != nil {
			certificates = slices.DeleteFunc(slices.Clone(b.Facts.Certificates), func(c admin.Certificate) bool { return !t.applies(c) })
		}
		switch {
		case len(certificates) == 0:
			unreported = append(unreported, b.Node)
		case slices.ContainsFunc(certificates, func(c admin.Certificate) bool { return !t.passes(c) }):
			pending = append(pending, b.Node)
		}
	}
	switch {
	case len(pending) > 0:
		return fmt.Sprintf("waiting until every broker %s; pending: %s", t.description, strings.Join(pending, ", "))
	case len(unreported) > 0 && in.Now.Sub(since) < reportTimeout:
		return fmt.Sprintf("cannot verify that every broker %s; waiting until %s for brokers that do not report their certificates: %s",
			t.description, since.Add(reportTimeout).UTC().Format(time.RFC3339), strings.Join(unreported, ", "))
	}
	return ""
}

// nameAdmin is the name under which brokers report the client CAs of their admin API.
const nameAdmin = "admin"

// trustsAll returns a check that a broker trusts all CAs in bundle for peer and admin API connections. The check
// ignores the CAs for client authentication, which the user may manage.
func trustsAll(bundle []*x509.Certificate) brokerCheck {
	return brokerCheck{
		description: "trusts the new CA",
		applies: func(c admin.Certificate) bool {
			return (c.Name == NamePeer || c.Name == nameAdmin) && len(c.Trusts) > 0
		},
		passes: func(c admin.Certificate) bool {
			return !slices.ContainsFunc(bundle, func(ca *x509.Certificate) bool { return !slices.Contains(c.Trusts, formatSerial(ca)) })
		},
	}
}

// servesLeaves returns a check that a broker has loaded exactly the given leaf certificates.
func servesLeaves(leaves map[string]*x509.Certificate) brokerCheck {
	return brokerCheck{
		description: "uses certificates signed by the new CA",
		applies:     func(c admin.Certificate) bool { return leaves[c.Name] != nil && c.Serial != "" },
		passes:      func(c admin.Certificate) bool { return c.Serial == formatSerial(leaves[c.Name]) },
	}
}
