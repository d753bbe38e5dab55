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

// AdminPort is the port of the brokers' admin API.
const AdminPort = 5001

// Target specifies how to reach the brokers of a FelixBroker.
type Target struct {
	// Broker identifies the FelixBroker, and is the key of its connection pool.
	Broker types.NamespacedName
	// Pods lists the pods to try, in order of preference. It must not be empty.
	Pods []string
	// Identity is the operator's client credentials.
	Identity Identity
}

// Identity is a PEM client certificate, key and CA bundle, as stored in the Secret NAME-operator-tls.
type Identity struct {
	CA          []byte // trusted CA bundle, from the key ca.crt
	Certificate []byte // client certificate, from the key tls.crt
	Key         []byte // private key, from the key tls.key
}

// PodNames returns the names of the first n pods of a FelixBroker's StatefulSet, and always at least one.
func PodNames(broker string, n int32) []string {
	names := make([]string, 0, max(n, 1))
	for i := range max(n, 1) {
		names = append(names, broker+"-"+strconv.Itoa(int(i)))
	}
	return names
}

// Validate returns an error that lists every invalid field.
func (t Target) Validate() error {
	var problems []error
	if t.Broker.Name == "" || t.Broker.Namespace == "" {
		problems = append(problems, errors.New("broker: name and namespace are required"))
	}
	if len(t.Pods) == 0 {
		problems = append(problems, errors.New("pods: at least one is required"))
	}
	if _, err := t.Identity.tlsConfig(); err != nil {
		problems = append(problems, err)
	}
	return errors.Join(problems...)
}

// url returns a pod's admin API URL. It omits the cluster domain, which the resolver's search list supplies. The server
// certificate covers this short form.
func (t Target) url(pod string) string {
	host := pod + "." + t.Broker.Name + "-brokers." + t.Broker.Namespace + ".svc"
	return "https://" + net.JoinHostPort(host, strconv.Itoa(AdminPort))
}

func (i Identity) tlsConfig() (*tls.Config, error) {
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

func (i Identity) digest() [sha256.Size]byte {
	h := sha256.New()
	for _, part := range [][]byte{i.CA, i.Certificate, i.Key} {
		length := strconv.Itoa(len(part)) + ":"
		_, _ = h.Write([]byte(length))
		_, _ = h.Write(part)
	}
	return [sha256.Size]byte(h.Sum(nil))
}
