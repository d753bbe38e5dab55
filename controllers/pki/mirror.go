package pki

import (
	"cmp"
	"errors"
	"time"
)

// IssueMirror issues a client certificate with which another cluster's mirror can read and demote streams. The ca
// parameter is the contents of the CA's Secret. During a rotation the new CA signs, so that the certificate outlasts it.
func IssueMirror(ca Data, now time.Time, validFor time.Duration) (_ Data, notAfter time.Time, _ error) {
	return IssueMirrorAfter(ca, time.Time{}, now, validFor)
}

// IssueMirrorAfter is like IssueMirror for brokers that reject the certificates whose NotBefore precedes cutoff. The
// certificate is not backdated below cutoff, so it is not valid yet if cutoff lies in the future.
func IssueMirrorAfter(ca Data, cutoff, now time.Time, validFor time.Duration) (_ Data, notAfter time.Time, _ error) {
	notBefore := now.Add(-leafBackdate)
	if first := cutoff.Add(time.Second - 1).Truncate(time.Second); first.After(notBefore) { // X.509 stores whole seconds
		notBefore = first
	}
	s := readState(ca)
	signer := cmp.Or(s.next, s.current)
	if signer == nil || signer.invalidAt(now) {
		return nil, time.Time{}, errors.New("issue certificate mirror: the CA or its key is missing or invalid")
	}
	data, cert, err := issueLeafFrom(signer, Leaf{Name: "mirror", Subject: "felix mirror", URIs: []string{mirrorURI}, Client: true}, notBefore, now, validFor)
	if err != nil {
		return nil, time.Time{}, err
	}
	return data, cert.NotAfter, nil
}
