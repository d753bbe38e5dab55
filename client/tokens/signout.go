package tokens

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/internal/base/sleep"
)

const (
	// adminSubject is the subject of the short-lived tokens with which an Issuer calls the admin API.
	adminSubject       = "felix-token-issuer"
	adminTokenLifetime = time.Minute
	// attemptTimeout exceeds the 6 s for which a broker waits for confirmations.
	attemptTimeout = 10 * time.Second
	// No attempt starts after retryTime, which covers an election or a restart.
	retryTime        = 15 * time.Second
	retryDelay       = 250 * time.Millisecond
	maxResponseBytes = 1 << 20
)

// Result reports a stored sign-out.
type Result struct {
	// Unconfirmed describes the brokers and relays that could not be reached. They apply the sign-out when they reconnect.
	Unconfirmed []string
}

// Error reports a failed sign-out, which is safe to repeat.
type Error struct {
	// Code is an error code of the admin API, such as "limit_exceeded", or else "disconnected", "unsupported" or
	// "unconfirmed". The last means that the sign-out is stored, but that a relay ignores it.
	Code    string
	Message string

	retryable bool
}

// Error returns the code and the message.
func (e *Error) Error() string { return "tokens: sign out: " + e.Code + ": " + e.Message }

// The admin API's types are repeated here, because package admin would link its server into the application.
type signOutRequest struct {
	Tenant  string    `json:"tenant"`
	Subject string    `json:"subject"`
	ID      string    `json:"id"`
	Expires time.Time `json:"expires"`
}

// signOutResponse has the fields of a result and of an error.
type signOutResponse struct {
	SignOut     json.RawMessage `json:"sign_out"`
	Unconfirmed []struct {
		Kind    string `json:"kind"`
		Name    string `json:"name"`
		Reason  string `json:"reason"`
		Ignores bool   `json:"ignores"`
	} `json:"unconfirmed"`
	Code    string `json:"code"`
	Message string `json:"message"`
	Retry   string `json:"retry"`
}

// SignOut revokes every token of a login session, and ends their subscriptions. The user's other sessions continue. Delete
// the session first, so that it gets no further token. SignOut retries for 15 s while brokers are unavailable.
func (i *Issuer) SignOut(ctx context.Context, subject, session string) (Result, error) {
	if session == "" {
		return Result{}, errors.New("tokens: sign out: the session is empty")
	}
	if err := checkSubject(subject); err != nil {
		return Result{}, fmt.Errorf("tokens: sign out: %w", err)
	}
	return i.store(ctx, signOutRequest{Tenant: i.cfg.Tenant, Subject: subject, ID: sessionID(session), Expires: time.Now().Add(i.cfg.Lifetime)})
}

// Revoke is like SignOut for one token, which the issuer's key must have signed. Other tokens of its session stay valid.
func (i *Issuer) Revoke(ctx context.Context, token string) (Result, error) {
	var claims struct {
		jwt.RegisteredClaims

		Tenant string `json:"tid"`
	}
	_, err := jwt.ParseWithClaims(token, &claims, func(*jwt.Token) (any, error) { return i.cfg.Key.Public().Public, nil },
		jwt.WithValidMethods([]string{jwt.SigningMethodEdDSA.Alg()}), jwt.WithoutClaimsValidation())
	switch {
	case err != nil:
		return Result{}, fmt.Errorf("tokens: revoke: the token is not a JWT that this issuer's key has signed: %w", err)
	case claims.Tenant != i.cfg.Tenant:
		return Result{}, fmt.Errorf("tokens: revoke: the token is not for the tenant %s", i.cfg.Tenant)
	case claims.ID == "" || claims.ExpiresAt == nil:
		return Result{}, errors.New("tokens: revoke: the token lacks the claim jti or exp; revoke its subject with 'felix token revoke'")
	}
	return i.store(ctx, signOutRequest{Tenant: i.cfg.Tenant, Subject: claims.Subject, ID: claims.ID, Expires: claims.ExpiresAt.Time})
}

// store sends a sign-out to one broker after another, until one stores or rejects it.
func (i *Issuer) store(ctx context.Context, req signOutRequest) (Result, error) {
	if len(i.cfg.Admin) == 0 {
		return Result{}, errors.New("tokens: sign out: Config.Admin is required, such as http://127.0.0.1:5001")
	}
	body, err := json.Marshal(req)
	if err != nil {
		return Result{}, fmt.Errorf("tokens: sign out: %w", err)
	}
	permission := string(auth.TenantManage) + ":tenant:" + i.cfg.Tenant
	token, err := i.sign(auth.Claims{Subject: adminSubject, Permissions: []string{permission}}, adminTokenLifetime)
	if err != nil {
		return Result{}, err
	}
	deadline := time.Now().Add(retryTime)
	for index := i.preferred.Load(); ; index = (index + 1) % int64(len(i.cfg.Admin)) {
		response, failure := i.post(ctx, i.cfg.Admin[index], token, body)
		if failure == nil {
			i.preferred.Store(index)
			return response.result()
		}
		if !failure.retryable || time.Now().After(deadline) {
			return Result{}, failure
		}
		if err := sleep.For(ctx, retryDelay); err != nil {
			return Result{}, errors.Join(failure, err)
		}
	}
}

func (i *Issuer) post(ctx context.Context, address, token string, body []byte) (*signOutResponse, *Error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, strings.TrimRight(address, "/")+"/v1/revocations/sign-outs", bytes.NewReader(body))
	if err != nil {
		return nil, &Error{Code: "disconnected", Message: err.Error()}
	}
	req.Header.Set("Authorization", "Bearer "+token)
	req.Header.Set("Content-Type", "application/json")
	resp, err := i.cfg.HTTP.Do(req)
	if err != nil {
		return nil, &Error{Code: "disconnected", Message: err.Error(), retryable: true}
	}
	defer func() { _ = resp.Body.Close() }()
	var r signOutResponse
	err = json.NewDecoder(io.LimitReader(resp.Body, maxResponseBytes)).Decode(&r)
	switch {
	case err == nil && resp.StatusCode == http.StatusOK && r.SignOut != nil:
		return &r, nil
	case resp.StatusCode == http.StatusNotFound:
		return nil, &Error{Code: "unsupported", Message: address +
			" does not support sign-outs; check that this is the admin API and not the HTTP data API, and that all brokers run 0.6.0 or later"}
	case r.Code != "":
		return nil, &Error{Code: r.Code, Message: r.Message, retryable: r.Retry != "fatal"}
	}
	return nil, &Error{
		Code: "disconnected", Message: fmt.Sprintf("the response of %s with status %d is not from a Felix admin API", address, resp.StatusCode),
		retryable: resp.StatusCode >= http.StatusInternalServerError,
	}
}

func (r *signOutResponse) result() (result Result, err error) {
	for _, u := range r.Unconfirmed {
		if u.Ignores {
			return Result{}, &Error{Code: "unconfirmed", Message: "the sign-out is stored, but " + u.Reason}
		}
		result.Unconfirmed = append(result.Unconfirmed, u.Kind+" "+u.Name+": "+u.Reason)
	}
	return result, nil
}
