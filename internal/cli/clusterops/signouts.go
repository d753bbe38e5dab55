package clusterops

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/pflag"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/text/term"
	"felix.dev/felix/internal/text/usertext"
)

// Descriptions of the commands for sign-outs.
const (
	SignOutHelp = `Reject one token, or all tokens of a login session, and end their subscriptions. The subject's other
tokens stay valid. --id is the token's jti claim, or the sid claim that the session's tokens share.

A sign-out cannot be lifted. Brokers remove it when its tokens have expired. The command exits with
status 1 if a broker or a connected relay has not confirmed the change.`
	SignOutsHelp = `List the tokens and login sessions that are signed out, oldest first. Brokers remove an entry about two
minutes after the time in EXPIRES.`
)

// SignOut is a sign-out as a command line describes it.
type SignOut struct {
	// SignOutRequest is complete once the caller has called Parse and set the tenant.
	admin.SignOutRequest

	keep time.Duration
}

// NewSignOut returns a sign-out, and adds its flags to f.
func NewSignOut(f *pflag.FlagSet) *SignOut {
	s := &SignOut{}
	f.Var(singleFlag{"subject", &s.Subject}, "subject", "subject of the tokens, without the tenant")
	f.Var(singleFlag{"ID", &s.ID}, "id", "jti claim of the token, or sid claim of the session")
	f.DurationVar(&s.keep, "keep", 0, "time until the last of the tokens expires, such as their lifetime")
	return s
}

// HasFlags reports whether any flag of the sign-out was given.
func (s *SignOut) HasFlags() bool { return s.Subject != "" || s.ID != "" || s.keep != 0 }

// Parse validates the flags and resolves --keep. An error is a usage error.
func (s *SignOut) Parse(now time.Time) error {
	if s.Subject == "" || s.ID == "" || s.keep < time.Second {
		return errors.New("--subject, --id and a --keep of at least 1s are required")
	}
	s.Expires = now.Add(s.keep)
	return nil
}

// Request returns a Request that applies the sign-out and stores the response in result.
func (s *SignOut) Request(result *admin.SignOutResult) Request {
	return func(ctx context.Context, client *admin.Client) (err error) {
		*result, err = client.SignOut(ctx, s.SignOutRequest)
		return explainBrokerWithoutSignOuts(err)
	}
}

// SignOutText describes a stored sign-out.
func SignOutText(e *admin.SignOut) string {
	return fmt.Sprintf("signed out %q of %q in tenant %s: its tokens are rejected until %s",
		e.ID, e.Subject, usertext.Escape(e.Tenant), formatTime(e.Expires))
}

// CheckSignOut returns an error unless the sign-out is in effect everywhere. It prints the brokers and relays that have
// not confirmed.
func CheckSignOut(w io.Writer, result *admin.SignOutResult) error {
	if len(result.Unconfirmed) == 0 {
		return nil
	}
	printUnconfirmed(w, result.Unconfirmed)
	return errors.New("the sign-out is stored, but not confirmed everywhere; for a confirmation, repair or remove those brokers and relays, then repeat the command")
}

// SignOuts returns a Request that stores the selected sign-outs in list.
func SignOuts(q admin.SignOutQuery, list *[]admin.SignOut) Request {
	return func(ctx context.Context, c *admin.Client) error {
		all, err := c.SignOuts(ctx, q)
		*list = all.SignOuts
		return explainBrokerWithoutSignOuts(err)
	}
}

func explainBrokerWithoutSignOuts(err error) error {
	if admin.IsUnknownPath(err) {
		return &admin.Error{
			Code: admin.CodeNotFound, Retry: admin.RetryFatal,
			Message: "the broker runs a release without sign-outs; upgrade all brokers to 0.6.0 or later and finalize the upgrade, or revoke the subject",
		}
	}
	return err
}

// SignOutTable lists sign-outs in a table that newTable creates.
func SignOutTable(newTable func(columns ...string) *term.Table, list []admin.SignOut) *term.Table {
	t := newTable("TENANT", "SUBJECT", "ID", "REVOKED", "EXPIRES")
	for _, e := range list {
		t.Row(e.Tenant, e.Subject, e.ID, formatTime(e.RevokedAt), formatTime(e.Expires))
	}
	return t
}
