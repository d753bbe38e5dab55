package kafka

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/wire"
)

const mechanismPlain, mechanismOAuth = "PLAIN", "OAUTHBEARER"

var (
	_ = handle(0, 1, (*conn).saslHandshake).allowBeforeAuth(4 << 10)
	_ = handle(0, 2, (*conn).saslAuthenticate).allowBeforeAuth(maxAuthRequestBytes)
)

// errTryAgain closes a connection without a response. Clients treat an authentication error as fatal, but reconnect.
var errTryAgain = errors.New("authentication is not possible at the moment")

type saslState struct {
	mechanism string // set between the handshake and the token
	unframed  bool   // after version 0 of the handshake, the token arrives without a request header
	failure   error  // closes the connection after the current response
}

// credentials are the contents of a SASL message.
type credentials struct{ tenant, namespace, token string }

func (c *conn) authenticated() bool { return c.session.Principal() != nil }

// setNamespace completes the first authentication. A later one cannot change the tenant or the namespace.
func (c *conn) setNamespace(namespace string) {
	if c.namespace == "" {
		c.tenant, c.namespace = c.session.Principal().Tenant, namespace
	}
}

func (c *conn) requireAuthentication() error {
	switch anonymous := c.srv.cfg.Anonymous; {
	case c.authenticated():
	case anonymous == nil || c.sasl.mechanism != "":
		return protocolErrorf("the client has not authenticated; configure SASL with PLAIN or OAUTHBEARER")
	default:
		if e := c.session.Assume(anonymous); e != nil {
			return e
		}
		c.setNamespace(catalog.DefaultNamespace)
	}
	return nil
}

func (c *conn) saslHandshake(req *kmsg.SASLHandshakeRequest) kmsg.Response {
	resp := kmsg.NewPtrSASLHandshakeResponse()
	resp.SupportedMechanisms = []string{mechanismPlain, mechanismOAuth}
	if !slices.Contains(resp.SupportedMechanisms, req.Mechanism) {
		resp.ErrorCode = kerr.UnsupportedSaslMechanism.Code
		c.sasl.failure = protocolErrorf("SASL mechanism %.32q is not supported", req.Mechanism)
		return resp
	}
	c.sasl.mechanism, c.sasl.unframed = req.Mechanism, req.Version == 0
	return resp
}

func (c *conn) saslAuthenticate(req *kmsg.SASLAuthenticateRequest) kmsg.Response {
	resp := kmsg.NewPtrSASLAuthenticateResponse()
	if c.sasl.mechanism == "" {
		c.sasl.failure = protocolErrorf("SaslAuthenticate must follow SaslHandshake")
		resp.ErrorCode, resp.ErrorMessage = kerr.IllegalSaslState.Code, new(c.sasl.failure.Error())
		return resp
	}
	switch err := c.authenticate(req.SASLAuthBytes); {
	case errors.Is(err, errTryAgain):
		return c.fail(err)
	case err != nil:
		c.sasl.failure = err
		resp.ErrorCode, resp.ErrorMessage = kerr.SaslAuthenticationFailed.Code, new(err.Error())
	default:
		if expires := c.session.Principal().Expires; !expires.IsZero() && !c.svc.KeepExpiredSessions {
			resp.SessionLifetimeMillis = max(time.Until(expires), time.Second).Milliseconds()
		}
	}
	return resp
}

func (c *conn) serveUnframedToken(size uint32) error {
	if size > maxAuthRequestBytes {
		return protocolErrorf("the SASL message has %d bytes, and the limit is %d", size, maxAuthRequestBytes)
	}
	message := make([]byte, size)
	if _, err := io.ReadFull(c.in, message); err != nil {
		return err
	}
	if err := c.authenticate(message); err != nil {
		return err
	}
	return c.write(binary.BigEndian.AppendUint32(nil, 0))
}

// authenticate verifies a SASL message. On an authenticated connection, it replaces the token.
func (c *conn) authenticate(message []byte) error {
	parse := parsePlain
	if c.sasl.mechanism == mechanismOAuth {
		parse = parseOAuth
	}
	c.sasl = saslState{}
	creds, err := parse(string(message))
	if err == nil {
		err = c.useCredentials(creds)
	}
	if err != nil && !errors.Is(err, errTryAgain) {
		c.svc.Metrics.Sessions.Rejected.With(metrics.RejectAuth).Inc()
	}
	return err
}

func (c *conn) useCredentials(creds credentials) error {
	namespace := cmp.Or(creds.namespace, catalog.DefaultNamespace)
	if (catalog.Name{Tenant: creds.tenant, Namespace: namespace, Stream: "topic"}).Validate() != nil {
		return errors.New("the user name must be TENANT or TENANT/NAMESPACE; with OAUTHBEARER, set the extensions tenant and namespace")
	}
	if c.authenticated() && namespace != c.namespace {
		return errors.New("re-authentication cannot change the namespace")
	}
	switch e := c.session.Renew(creds.tenant, creds.token); {
	case e == nil:
		c.setNamespace(namespace)
		c.readers.closeAll() // the new token may grant less
		return nil
	case e.Reason == wire.ReasonRevoked:
		return errors.New(e.Message)
	case e.Code == wire.CodeUnauthenticated:
		message := "the token is not valid for tenant " + creds.tenant
		if rejected, ok := errors.AsType[*auth.Error](e.Err); ok {
			message = rejected.WithHint(message)
		}
		return errors.New(message)
	case e.Code == wire.CodeForbidden:
		return errors.New(e.Message)
	default:
		return errors.Join(errTryAgain, e)
	}
}

// parsePlain parses the message of RFC 4616. The user name is TENANT or TENANT/NAMESPACE, and the password is a token.
func parsePlain(message string) (creds credentials, err error) {
	parts := strings.SplitN(message, "\x00", 4)
	if len(parts) != 3 {
		return creds, errors.New("the PLAIN message is malformed")
	}
	if parts[0] != "" && parts[0] != parts[1] {
		return creds, errors.New("the authorization ID must be empty or equal to the user name")
	}
	creds.tenant, creds.namespace, _ = strings.Cut(parts[1], "/")
	creds.token = parts[2]
	return creds, nil
}

// parseOAuth parses the message of RFC 7628. The tenant defaults to the token's own.
func parseOAuth(message string) (creds credentials, err error) {
	header, pairs, _ := strings.Cut(message, "\x01")
	for pair := range strings.SplitSeq(pairs, "\x01") {
		switch key, value, _ := strings.Cut(pair, "="); key {
		case "auth":
			if scheme, token, _ := strings.Cut(value, " "); strings.EqualFold(scheme, "Bearer") {
				creds.token = strings.TrimSpace(token)
			}
		case "tenant":
			creds.tenant = value
		case "namespace":
			creds.namespace = value
		}
	}
	if !strings.HasPrefix(header, "n,") || creds.token == "" {
		return creds, errors.New("the OAUTHBEARER message is malformed")
	}
	if creds.tenant == "" {
		creds.tenant = claimedTenant(creds.token)
	}
	return creds, nil
}

// claimedTenant returns a token's tid claim, the namespace of its ServiceAccount, or "". The claims are unverified, and
// only select the tenant as a user name would.
func claimedTenant(token string) string {
	_, rest, _ := strings.Cut(token, ".")
	payload, _, _ := strings.Cut(rest, ".")
	var claims struct {
		Tenant     string `json:"tid"`
		Kubernetes struct {
			Namespace string `json:"namespace"`
		} `json:"kubernetes.io"`
	}
	text, err := base64.RawURLEncoding.DecodeString(payload)
	if err != nil || json.Unmarshal(text, &claims) != nil {
		return ""
	}
	return cmp.Or(claims.Tenant, claims.Kubernetes.Namespace)
}
