package clusterops

import (
	"context"
	"errors"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/spf13/pflag"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/base/sleep"
	"felix.dev/felix/internal/rules/mirrorrole"
	"felix.dev/felix/internal/text/flagparse"
	"felix.dev/felix/internal/text/parse"
)

// MirrorSubject is the subject of mirrors' certificates. It has no tenant.
const MirrorSubject = mirrorrole.CertificateURI

// Descriptions of the commands that change a revocation list.
const (
	RevokeHelp = `Reject the tokens of a subject that were issued before a cutoff, and end their sessions. The default
cutoff is one minute from now, because an issuer's clock may be ahead. A token without an iat claim
counts as old. A cutoff in the future bans the subject until then. To end only one token or login
session, use 'token sign-out' instead.

Repeating the command can only raise the cutoff and extend --keep. The command exits with status 1
if a broker or a connected relay has not confirmed the change.

The subject felix://mirror revokes the certificates of mirrors, and has no tenant. To revoke a
ServiceAccount, delete its RoleBindings instead.`
	LiftHelp = `Lift the revocation of a subject. All of its tokens that have not expired are accepted again,
including a stolen one. The command exits with status 1 if a broker or a connected relay has not
confirmed the change.`
)

// forever is the cutoff of a permanent ban, and the latest that brokers accept.
var forever = time.Date(9999, time.December, 31, 23, 59, 59, 0, time.UTC)

// RevocationChange is the revocation of a subject, or its lift, as a command line describes it.
type RevocationChange struct {
	// Tenant is set by the caller, unless Subject is MirrorSubject.
	Tenant  string
	Subject string

	flags  *pflag.FlagSet
	lift   bool
	before string
	cutoff time.Time // parsed from before; zero selects the broker's default
	keep   time.Duration
	wait   time.Duration // until new tokens are accepted, if the cutoff is "now"
}

// singleFlag rejects a repetition, which would otherwise leave the first value's tokens valid without a message.
type singleFlag struct {
	name  string
	value *string
}

// String implements pflag.Value.
func (f singleFlag) String() string { return *f.value }

// Type implements pflag.Value.
func (singleFlag) Type() string { return "string" }

// Set implements pflag.Value.
func (f singleFlag) Set(value string) error {
	if *f.value != "" {
		return fmt.Errorf("the command takes one %s; run it once for each", f.name)
	}
	*f.value = value
	return nil
}

// NewRevoke returns a revocation, and adds its flags to f.
func NewRevoke(f *pflag.FlagSet) *RevocationChange {
	c := &RevocationChange{flags: f}
	f.Var(singleFlag{"subject", &c.Subject}, "subject", "subject whose tokens to reject, without the tenant (required)")
	f.StringVar(&c.before, "before", "", `reject tokens issued before this RFC 3339 time, or more than this duration ago; "now" lets the subject sign in again at once, and "forever" bans it (default one minute from now)`)
	f.DurationVar(&c.keep, "keep", 0, "end the revocation after this time, which must exceed the tokens' lifetime (default until it is lifted)")
	return c
}

// NewLift returns the lift of a revocation, and adds its flags to f.
func NewLift(f *pflag.FlagSet) *RevocationChange {
	c := &RevocationChange{flags: f, lift: true}
	f.Var(singleFlag{"subject", &c.Subject}, "subject", "subject whose tokens to accept again (required)")
	return c
}

// Parse validates the flags and resolves --before. An error is a usage error.
func (c *RevocationChange) Parse(now time.Time) (err error) {
	switch {
	case c.Subject == "":
		return errors.New("--subject is required")
	case !utf8.ValidString(c.Subject): // JSON would replace the invalid bytes, and so name another subject
		return fmt.Errorf("--subject %q: must be valid UTF-8", c.Subject)
	case c.flags.Changed("keep") && c.keep < time.Second:
		return errors.New("--keep must be at least 1s; omit it to keep the revocation until it is lifted")
	case !c.flags.Changed("before"):
		return nil
	}
	if _, err := parse.Enum(c.before, "forever"); err == nil {
		c.cutoff = forever
		return nil
	}
	if _, err := parse.Enum(c.before, "now"); err == nil {
		// Tokens have whole seconds, so the cutoff covers the current one, and Request waits for its end.
		c.cutoff = now.Truncate(time.Second).Add(time.Second)
		c.wait = c.cutoff.Sub(now)
		return nil
	}
	if c.cutoff, err = flagparse.Time(c.before, now); err != nil {
		return fmt.Errorf(`--before %q: %w, "now" or "forever"`, c.before, err)
	}
	if c.cutoff.Unix() < 0 || c.cutoff.After(forever) {
		return fmt.Errorf("--before %q: must be in the years 1970 to 9999", c.before)
	}
	return nil
}

// Operation names the change in errors.
func (c *RevocationChange) Operation() string {
	if c.lift {
		return "lift the revocation"
	}
	return "revoke"
}

// Rejects reports whether the change revokes the subject's token with the given issue time.
func (c *RevocationChange) Rejects(issued time.Time) bool {
	return !c.lift && (c.cutoff.IsZero() || issued.Before(c.cutoff))
}

// Request returns a Request that applies the change and stores the response in result.
func (c *RevocationChange) Request(result *admin.RevocationResult) Request {
	return func(ctx context.Context, client *admin.Client) (err error) {
		if c.lift {
			*result, err = client.LiftRevocation(ctx, c.Tenant, c.Subject)
		} else {
			*result, err = client.Revoke(ctx, admin.RevokeRequest{Tenant: c.Tenant, Subject: c.Subject, Cutoff: c.cutoff, Keep: admin.Duration(c.keep)})
		}
		if err == nil && c.wait > 0 {
			err = sleep.For(ctx, c.wait)
		}
		return explainOldBroker(err)
	}
}

// Revocations returns a Request that stores a tenant's revocations in list. The empty tenant selects every list that the
// caller may read.
func Revocations(tenant string, list *[]admin.Revocation) Request {
	return func(ctx context.Context, c *admin.Client) error {
		all, err := c.Revocations(ctx, admin.RevocationQuery{Tenant: tenant})
		*list = append([]admin.Revocation{}, all.Revocations...) // JSON output has [] instead of null
		return explainOldBroker(err)
	}
}

func explainOldBroker(err error) error {
	if admin.IsUnknownPath(err) {
		return &admin.Error{
			Code: admin.CodeNotFound, Retry: admin.RetryFatal,
			Message: "the broker runs a release without revocation; upgrade all brokers to 0.5.0 or later, and finalize the upgrade",
		}
	}
	return err
}
