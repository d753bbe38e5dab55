package pki

import (
	"crypto/x509"
	"maps"
	"slices"
	"time"

	"felix.dev/felix/internal/base/certs"
)

// Data keys of the CA's Secret.
const (
	keyCACert    = "ca.crt" // the signing CA
	keyCAKey     = "ca.key"
	keyNextCert  = "next.crt" // the next signing CA, during PhaseTrustBoth
	keyNextKey   = "next.key"
	keyPrevious  = "previous.crt" // former signing CAs that are still trusted
	keyPhase     = "phase"
	keySince     = "since"     // start of the phase
	keyRequested = "requested" // the last handled value of RotateAnnotation
)

// caState is the decoded CA Secret. Unparsable entries are treated as missing.
type caState struct {
	current, next  *authority
	previous       []*x509.Certificate
	phase          Phase
	phaseStart     time.Time
	handledRequest string
}

// PhaseOf returns the rotation phase that the CA's Secret records.
func PhaseOf(ca Data) Phase { return Phase(ca[keyPhase]) }

func readState(d Data) caState {
	s := caState{phase: PhaseOf(d), handledRequest: string(d[keyRequested])}
	s.current = readAuthority(d[keyCACert], d[keyCAKey])
	s.next = readAuthority(d[keyNextCert], d[keyNextKey])
	if certificates, err := certs.Parse(d[keyPrevious]); err == nil {
		s.previous = certificates
	}
	// An unparsable time leaves phaseStart zero, so only the brokers' reports can delay the next phase.
	if t, err := time.Parse(time.RFC3339, string(d[keySince])); err == nil {
		s.phaseStart = t
	}
	if s.current == nil {
		// A certificate without its key cannot sign, but must remain trusted.
		if certificates, err := certs.Parse(d[keyCACert]); err == nil {
			s.previous = append(s.previous, certificates...)
		}
	}
	switch {
	case s.phase == PhaseTrustBoth && s.next == nil, s.phase == PhaseSignNew && len(s.previous) == 0,
		s.phase != PhaseTrustBoth && s.phase != PhaseSignNew:
		s.phase = PhaseStable
	}
	if s.phase == PhaseStable {
		s.next = nil
	}
	return s
}

func readAuthority(cert, key []byte) *authority {
	c, k, err := parsePair(cert, key)
	if err != nil || !c.IsCA {
		return nil
	}
	return &authority{cert: c, key: k}
}

// encode returns the contents of the CA's Secret. If they are unchanged, it returns the map that was passed in.
func (s *caState) encode(before Data) (Data, error) {
	d := Data{keyPhase: []byte(s.phase), keySince: []byte(s.phaseStart.UTC().Format(time.RFC3339)), keyRequested: []byte(s.handledRequest)}
	for _, a := range []struct {
		of        *authority
		cert, key string
	}{{s.current, keyCACert, keyCAKey}, {s.next, keyNextCert, keyNextKey}} {
		if a.of == nil {
			continue
		}
		key, err := certs.EncodeKey(a.of.key)
		if err != nil {
			return nil, err
		}
		d[a.cert], d[a.key] = certs.Encode(a.of.cert), key
	}
	if len(s.previous) > 0 {
		d[keyPrevious] = certs.Encode(s.previous...)
	}
	if maps.EqualFunc(d, before, slices.Equal[[]byte]) {
		return before, nil
	}
	return d, nil
}

// trustedCAs returns all CAs that must be trusted, starting with the signer.
func (s *caState) trustedCAs() []*x509.Certificate {
	var certificates []*x509.Certificate
	add := func(c *x509.Certificate) {
		if !slices.ContainsFunc(certificates, c.Equal) {
			certificates = append(certificates, c)
		}
	}
	for _, a := range []*authority{s.current, s.next} {
		if a != nil {
			add(a.cert)
		}
	}
	for _, c := range s.previous {
		add(c)
	}
	return certificates
}

// signer returns the CA that signs new leaves. It returns the next CA if the current CA's key is lost.
func (s *caState) signer() *authority {
	if s.current != nil {
		return s.current
	}
	return s.next
}
