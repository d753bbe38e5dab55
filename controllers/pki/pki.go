package pki

import (
	"time"

	"felix.dev/felix/broker/admin"
)

// Data keys of the leaf Secrets. The clients' CA ConfigMap has only KeyBundle.
const (
	KeyCert   = "tls.crt" // leaf certificate
	KeyKey    = "tls.key" // private key
	KeyBundle = "ca.crt"  // trusted CAs: one, or two during a rotation
)

// Certificate names, as listed in status.certificates. All except NameCA are leaves.
const (
	NameCA       = "ca"
	NameServer   = "server"   // presented to clients and admin API callers
	NamePeer     = "peer"     // authenticates brokers to each other
	NameOperator = "operator" // authenticates the operator to brokers
)

// RotateAnnotation on a FelixBroker requests a CA rotation whenever its value changes.
const RotateAnnotation = "felix.dev/rotate-ca"

// Data is the contents of a Secret.
type Data map[string][]byte

// Leaf specifies a certificate to issue.
type Leaf struct {
	Name string
	// Subject is the common name, which is only informational.
	Subject string
	// DNS, URIs and IPs are the subject alternative names.
	DNS, URIs, IPs []string
	// Server and Client select the extended key usages.
	Server, Client bool
}

// Input is the current contents of the Secrets and the desired certificates.
type Input struct {
	Now time.Time
	// CA is the contents of the CA's Secret, or nil if it does not exist.
	CA Data
	// Leaves maps leaf names to the contents of their Secrets. Missing Secrets have no entry.
	Leaves map[string]Data
	Wanted []Leaf
	// Duration is the validity of a leaf. RenewBefore is how long before its expiry a leaf is renewed.
	Duration, RenewBefore time.Duration
	// Rotate is the value of RotateAnnotation. An empty value requests no rotation.
	Rotate string
	// Hold is the minimum duration of each rotation phase. It gives clients time to reload the CA bundle, because they
	// do not report which bundle they use. Defaults to DefaultHold.
	Hold time.Duration
	// Brokers are the brokers' status reports. The slice is nil if they are unavailable, and empty if no broker is running.
	Brokers []admin.ClusterBroker
	// Copies are the clients' copies of the bundle. They are needed only in PhaseTrustBoth.
	Copies []BundleCopy
	// ActiveSince is when this operator process began to reconcile.
	ActiveSince time.Time
}

// Phase is the phase of a CA rotation.
type Phase string

// Rotation phases.
const (
	PhaseStable    Phase = "Stable"    // one CA is trusted
	PhaseTrustBoth Phase = "TrustBoth" // the new CA is also trusted, but the old CA signs
	PhaseSignNew   Phase = "SignNew"   // the new CA signs, and the old CA is still trusted
)

// Output is the desired contents of the Secrets and the state of the rotation.
type Output struct {
	// CA must be stored before Leaves, so that no stored leaf depends on an unsaved CA.
	CA     Data
	Leaves map[string]Data
	// Bundle contains the CAs that clients must trust.
	Bundle []byte
	Phase  Phase
	// Waits explains why the current rotation phase cannot end yet. It is empty if no rotation is waiting.
	Waits string
	// Next is the latest time at which Step must be called again.
	Next         time.Time
	Certificates []Certificate // the CA first, then the leaves
	Events       []Event
}

// Certificate describes one certificate for the status.
type Certificate struct {
	Name                string
	Serial              string // serial number in hexadecimal
	NotBefore, NotAfter time.Time
}

// Event is a certificate change to record as a Kubernetes event.
type Event struct {
	Reason, Message string
	Warning         bool
}

// DefaultHold is the default of Input.Hold. The kubelet updates mounted files within about two minutes.
const DefaultHold = 3 * time.Minute
