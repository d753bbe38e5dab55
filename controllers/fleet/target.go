package fleet

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strconv"

	"k8s.io/apimachinery/pkg/types"
)

// AdminPort is where brokers serve their admin API.
const AdminPort = 5001

// Target says how the brokers of a FelixBroker are reached.
type Target struct {
	// Broker is the FelixBroker's name. Connections are kept by it.
	Broker types.NamespacedName
	// Pods are names of pods that may answer, those that are likelier to first. There must be one.
	Pods []string
	// Identity is what the operator comes with.
	Identity Identity
}

// Identity is a client certificate and whom it trusts, in PEM, as the Secret NAME-operator-tls holds them.
type Identity struct {
	CA          []byte // ca.crt
	Certificate []byte // tls.crt
	Key         []byte // tls.key
}

// PodNames are the names of the first n pods of a FelixBroker's StatefulSet, and at least of one.
func PodNames(broker string, n int32) []string {
	names := make([]string, 0, max(n, 1))
	for i := range max(n, 1) {
		names = append(names, broker+"-"+strconv.Itoa(int(i)))
	}
	return names
}

// Validate reports every problem at once.
func (t Target) Validate() error {
	var problems []error
	if t.Broker.Name == "" || t.Broker.Namespace == "" {
		problems = append(problems, errors.New("broker: name and namespace are required"))
	}
	if len(t.Pods) == 0 {
		problems = append(problems, errors.New("pods: at least one is required"))
	}
	if _, err := t.Identity.config(); err != nil {
		problems = append(problems, err)
	}
	return errors.Join(problems...)
}

// url is the admin address of a pod. It has no cluster domain: the resolver's search list has it, and the
// certificate is good for this form too.
func (t Target) url(pod string) string {
	host := pod + "." + t.Broker.Name + "-brokers." + t.Broker.Namespace + ".svc"
	return "https://" + net.JoinHostPort(host, strconv.Itoa(AdminPort))
}

// config is what connections are made with.
func (i Identity) config() (*tls.Config, error) {
	pair, err := tls.X509KeyPair(i.Certificate, i.Key)
	if err != nil {
		return nil, fmt.Errorf("load client certificate: %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(i.CA) {
		return nil, errors.New("ca: no PEM certificate found")
	}
	return &tls.Config{
		MinVersion:   tls.VersionTLS13,
		Certificates: []tls.Certificate{pair},
		RootCAs:      roots,
	}, nil
}

// sum tells identities apart.
func (i Identity) sum() [sha256.Size]byte {
	h := sha256.New()
	for _, part := range [][]byte{i.CA, i.Certificate, i.Key} {
		length := strconv.Itoa(len(part)) + ":"
		_, _ = h.Write([]byte(length))
		_, _ = h.Write(part)
	}
	return [sha256.Size]byte(h.Sum(nil))
}
