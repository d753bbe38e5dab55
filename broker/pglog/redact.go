package pglog

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"syscall"

	"github.com/jackc/pgx/v5/pgconn"
)

// errTLSSettings wraps the reason why a connection string's TLS settings are unusable. The reason can name a file.
var errTLSSettings = errors.New("pglog: TLS settings of the connection string (sslmode, sslrootcert, sslcert, sslkey)")

// errHostCheck means that sslmode=verify-ca has only the system's roots, and the certificate names another host.
var errHostCheck = errors.New("the server's certificate is for another host, which sslmode=verify-ca accepts only from a configured CA: " +
	"connect to a host that the certificate names, or " + caRemedy)

// caRemedy lists the ways to configure a CA.
const caRemedy = "set sslrootcert, or put the CA in DSN_FILE" + caSuffix + " (on Kubernetes, in the Secret's key ca.crt)"

// loginFailures describes the SQLSTATE codes of a rejected connection. The server's own messages quote the settings.
var loginFailures = map[string]string{
	"28P01":        "password authentication failed",
	"28000":        "the role does not exist, or pg_hba.conf rejects it",
	"3D000":        "the database does not exist",
	"42704":        "the connection string has an unknown parameter",
	"53300":        "the server has too many connections",
	"57P03":        "the server is starting or shutting down",
	stateForbidden: "the role may not connect to the database",
}

type redactedError struct {
	text string
	err  error
}

func (e *redactedError) Error() string { return e.text + "; the broker's log has the details" }
func (e *redactedError) Unwrap() error { return e.err }

// redact returns err without any text from the DSN file, such as the user, host or database. Clients can read a
// stream's status, and they choose its file.
func redact(err error) error {
	if errors.Is(err, errTLSSettings) {
		return &redactedError{errTLSSettings.Error() + " are unusable", err}
	}
	if errors.As(err, new(*pgconn.ConnectError)) || errors.As(err, new(*net.OpError)) {
		return &redactedError{"pglog: the connection to the database failed: " + connectionFailure(err), err}
	}
	return err
}

func connectionFailure(err error) string {
	var (
		errno   syscall.Errno
		network net.Error
	)
	switch state := sqlStateOf(err); {
	case isParameterRejected(err):
		return "the pooler does not support a parameter; " + parameterRemedy
	case state != "":
		return cmp.Or(loginFailures[state], "the server rejected it") + " (SQLSTATE " + state + ")"
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return "the server's certificate is signed by an unknown authority: " + caRemedy
	case errors.Is(err, errHostCheck):
		return errHostCheck.Error()
	case errors.As(err, new(x509.HostnameError)):
		return "the server's certificate is not valid for the host: connect to a host that it names"
	case errors.As(err, new(*tls.CertificateVerificationError)), errors.As(err, new(x509.CertificateInvalidError)):
		return "the server's certificate has expired or is invalid: renew it"
	case errors.As(err, new(*net.DNSError)):
		return "the host name cannot be resolved"
	case errors.As(err, &errno):
		return errno.Error()
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &network) && network.Timeout():
		return "timeout"
	}
	return "the server closed it or does not meet the connection string's requirements"
}
