package oidc

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"felix.dev/felix/internal/text/usertext"
)

const (
	fetchTimeout     = 10 * time.Second
	maxDocumentBytes = 1 << 20
	maxRedirects     = 5
)

// endpoint locates an issuer's keys. Tenants with equal endpoints share a key set.
type endpoint struct{ issuer, jwksURL, ca, caFile string }

// fetch returns the issuer's current keys. It repeats discovery and reads the CA file again, because both can change.
func (e endpoint) fetch(ctx context.Context) ([]key, []skippedKey, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	client, err := e.newClient()
	if err != nil {
		return nil, nil, err
	}
	defer client.CloseIdleConnections()
	location := e.jwksURL
	if location == "" {
		if location, err = e.discover(ctx, client); err != nil {
			return nil, nil, fmt.Errorf("discovery: %w", err)
		}
	}
	body, err := get(ctx, client, location)
	if err != nil {
		return nil, nil, err
	}
	return parseKeys(body)
}

func (e endpoint) newClient() (*http.Client, error) {
	conf, pem := &tls.Config{MinVersion: tls.VersionTLS12}, []byte(e.ca)
	if e.caFile != "" {
		var err error
		if pem, err = usertext.ReadFile(e.caFile); err != nil {
			return nil, fmt.Errorf("ca_file: %w", err)
		}
	}
	if e.ca != "" || e.caFile != "" {
		conf.RootCAs = x509.NewCertPool()
		if !conf.RootCAs.AppendCertsFromPEM(pem) {
			return nil, errors.New("the CA bundle contains no PEM certificate")
		}
	}
	return &http.Client{
		Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: conf, TLSHandshakeTimeout: fetchTimeout},
		CheckRedirect: func(r *http.Request, via []*http.Request) error {
			if len(via) > maxRedirects {
				return errors.New("too many redirects")
			}
			return checkReferral("redirect", via[0].URL.String(), r.URL.String())
		},
	}, nil
}

// checkReferral validates a URL that a server supplied in a redirect or discovery document. If that server's own URL
// (the from parameter) uses HTTPS, the supplied URL must too, even on loopback.
func checkReferral(field, from, to string) error {
	if strings.HasPrefix(from, "https:") && !strings.HasPrefix(to, "https:") {
		return fmt.Errorf("%s %q must be an HTTPS URL", field, to)
	}
	return checkURL(field, to)
}

func (e endpoint) discover(ctx context.Context, client *http.Client) (string, error) {
	body, err := get(ctx, client, strings.TrimSuffix(e.issuer, "/")+"/.well-known/openid-configuration")
	if err != nil {
		return "", err
	}
	var doc struct {
		Issuer string `json:"issuer"`
		JWKS   string `json:"jwks_uri"`
	}
	if err := json.Unmarshal(body, &doc); err != nil {
		return "", err
	}
	if doc.Issuer != e.issuer {
		return "", fmt.Errorf("the server reports the issuer %.200q; the configured value must match exactly", doc.Issuer)
	}
	return doc.JWKS, checkReferral("jwks_uri", e.issuer, doc.JWKS)
}

func get(ctx context.Context, client *http.Client, location string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, location, nil)
	if err != nil {
		return nil, err
	}
	res, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = res.Body.Close() }()
	if res.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("get %s: status %d", req.URL.Redacted(), res.StatusCode)
	}
	body, err := io.ReadAll(io.LimitReader(res.Body, maxDocumentBytes+1))
	if len(body) > maxDocumentBytes {
		return nil, fmt.Errorf("get %s: the response exceeds 1 MiB", req.URL.Redacted())
	}
	return body, err
}
