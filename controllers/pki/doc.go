// Package pki (implementation, not for applications) issues and rotates a FelixBroker's operator-managed certificates:
// the CA, the server certificate presented to clients, the peer certificate used between brokers, and the operator's
// client certificate.
//
// [Step] takes the current contents of the Secrets and returns the desired contents. The package does not call the API
// server or start goroutines. It does not handle certificates supplied by cert-manager or the user.
//
// # CA rotation
//
// A rotation must never present a certificate whose CA the other side does not trust. It therefore passes through three
// phases, recorded in the CA's Secret:
//
//   - TrustBoth: both CAs are trusted, and the old CA signs.
//   - SignNew: both CAs are trusted, and the new CA signs.
//   - Stable: only the new CA is trusted.
//
// Brokers reload certificate files automatically. A phase ends when clients have had Input.Hold to reload the CA bundle
// and every running broker reports the new files. A broker that reports no certificates is given one hour. A stopped
// broker loads the files when it starts. TrustBoth also waits, for up to an hour, until the clients' copies of the
// bundle have had the new CA for Input.Hold.
//
// A CA whose key is lost is rotated in the same way, with its certificate recovered from the leaf Secrets' CA bundles.
// A CA that has expired or is not yet valid is replaced immediately, because no connection can be verified with it.
//
// # Invariants
//
//   - A private key is used only if it matches its certificate.
//   - Step is idempotent: a second call on its output returns identical Secret contents.
//   - A leaf certificate never outlives its CA. Rotation starts before the CA's expiry would shorten a leaf's validity.
//   - Unparsable data is treated as missing, so a corrupt Secret cannot make Step fail.
package pki
