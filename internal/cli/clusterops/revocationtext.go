package clusterops

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/text/term"
	"felix.dev/felix/internal/text/usertext"
)

// defaultCutoffDelay is how far after a revocation brokers place its cutoff by default.
const defaultCutoffDelay = time.Minute

// Text describes the subject's entry after the change. It compares only the broker's times, not the local clock.
func (c *RevocationChange) Text(e *admin.Revocation) string {
	who, credentials, issued := fmt.Sprintf("%q in tenant %s", c.Subject, usertext.Escape(c.Tenant)), "tokens", "issued"
	if c.Subject == MirrorSubject {
		who, credentials, issued = MirrorSubject, "certificates", "whose validity starts"
	}
	switch cutoff := formatCutoff(e.Cutoff); {
	case e.Cutoff.IsZero():
		return fmt.Sprintf("%s is no longer revoked: its %s are accepted until they expire", who, credentials)
	case e.Cutoff.Before(forever):
		return fmt.Sprintf("revoked %s: %s %s before %s are rejected\n%[2]s %[3]s at or after that time are accepted%[5]s\n%[6]s",
			who, credentials, issued, cutoff, delayNote(e), c.duration(e))
	default:
		return fmt.Sprintf("revoked %s: all of its %s are rejected, including new ones\n%s", who, credentials, c.duration(e))
	}
}

func delayNote(e *admin.Revocation) string {
	if wait := e.Cutoff.Sub(e.RevokedAt).Round(time.Second); wait > 0 && (e.Expires.IsZero() || e.Expires.After(e.Cutoff)) {
		return " (in " + term.Duration(wait) + ")"
	}
	return ""
}

// duration describes how long a revocation lasts, and which of its values come from an earlier one.
func (c *RevocationChange) duration(e *admin.Revocation) string {
	lines := []string{"the revocation lasts until it is lifted"}
	if !e.Expires.IsZero() {
		lines[0] = "the revocation ends at " + formatTime(e.Expires) + ", after which it rejects nothing"
	}
	if c.lift {
		return lines[0]
	}
	requested := c.cutoff
	if requested.IsZero() {
		requested = e.RevokedAt.Add(defaultCutoffDelay)
	}
	if e.Cutoff.After(requested) {
		lines = append(lines, "note: the higher cutoff of an earlier revocation still applies; to lower it, lift the revocation and revoke again")
	}
	// Brokers truncate times to milliseconds.
	if c.keep > 0 && (e.Expires.IsZero() || e.Expires.Sub(e.RevokedAt) > c.keep+time.Millisecond) {
		lines = append(lines, "note: an earlier revocation lasts longer than --keep and still applies; to shorten it, lift the revocation and revoke again")
	}
	return strings.Join(lines, "\n")
}

// Check returns an error unless the change is in effect everywhere. It prints warnings, and the brokers and relays
// that have not confirmed.
func (c *RevocationChange) Check(w io.Writer, result *admin.RevocationResult) error {
	if warning := c.subjectWarning(); warning != "" && !c.lift {
		fmt.Fprintln(w, "warning: "+warning)
	}
	if c.lift != result.Revocation.Cutoff.IsZero() {
		return errors.New("another request changed the subject's revocation at the same time; check the list, and repeat the command if necessary")
	}
	if len(result.Unconfirmed) == 0 {
		return nil
	}
	printUnconfirmed(w, result.Unconfirmed)
	return c.explainUnconfirmed(w, result)
}

func printUnconfirmed(w io.Writer, all []admin.Unconfirmed) {
	for _, u := range all {
		fmt.Fprintln(w, usertext.Escape(fmt.Sprintf("not confirmed by %s %s: %s", u.Kind, u.Name, u.Reason)))
	}
}

// explainUnconfirmed prints what each kind of unconfirmed process needs, and returns the command's error.
//
// No broker can tell a stopped peer from one that is cut off and still serves its clients, so both fail the command.
// Stopping a broker removes the risk, but only a response or the broker's removal can make a repetition succeed.
func (c *RevocationChange) explainUnconfirmed(w io.Writer, result *admin.RevocationResult) error {
	// Without --before, a repetition would also revoke the tokens that were issued meanwhile.
	change, effect, repeat := "revocation", "accept", "repeat the command with --before "+formatCutoff(result.Revocation.Cutoff)
	if c.lift {
		change, effect, repeat = "lift", "reject", "repeat the command"
	}
	lists := func(kind string) bool {
		return slices.ContainsFunc(result.Unconfirmed, func(u admin.Unconfirmed) bool { return u.Kind == kind })
	}
	var steps []string
	if lists("broker") {
		fmt.Fprintf(w, "a broker that is stopped needs no action: it loads the %s before it serves clients again\n", change)
		fmt.Fprintf(w, "a broker that is running may still %s the subject, until it reaches the other brokers or you stop it\n", effect)
		steps = append(steps, "wait until those brokers are up or removed from the cluster")
	}
	if lists("relay") {
		fmt.Fprintf(w, "a relay may still %s the subject, until it fetches the list or you stop it\n", effect)
		steps = append(steps, "repair or stop those relays")
	}
	steps = append(steps, repeat)
	return fmt.Errorf("the %s is stored, but not confirmed everywhere; for a confirmation, %s", change, strings.Join(steps, ", then "))
}

// subjectWarning returns why the subject is probably not the intended one, or "". Brokers have no list of users to check.
func (c *RevocationChange) subjectWarning() string {
	const literal = "subjects are compared literally, so "
	switch rest, hasTenant := strings.CutPrefix(c.Subject, c.Tenant+"/"); {
	case strings.Contains(c.Subject, "*"):
		return literal + "* is not a wildcard; revoke each subject, or remove the signing key to reject all of its tokens"
	case strings.TrimSpace(c.Subject) != c.Subject:
		return fmt.Sprintf(literal+"the surrounding white space counts; if it is a mistake, revoke %q instead", strings.TrimSpace(c.Subject))
	case hasTenant:
		return fmt.Sprintf("the subject begins with the tenant; if you copied it from a list of subscribers, revoke %q instead", rest)
	}
	return ""
}

// RevocationTable lists revocations in a table that newTable creates.
func RevocationTable(newTable func(columns ...string) *term.Table, list []admin.Revocation) *term.Table {
	t := newTable("TENANT", "SUBJECT", "ISSUED-BEFORE", "REVOKED", "ENDS")
	for i := range list {
		e := &list[i]
		tenant, ends := e.Tenant, "never"
		if tenant == "" {
			tenant = "-"
		}
		if !e.Expires.IsZero() {
			ends = formatTime(e.Expires)
		}
		t.Row(tenant, e.Subject, formatCutoff(e.Cutoff), formatTime(e.RevokedAt), ends)
	}
	return t
}

// formatCutoff returns the first accepted issue time. It rounds up, because tokens have whole seconds.
func formatCutoff(cutoff time.Time) string {
	if !cutoff.Before(forever) {
		return "forever"
	}
	return formatTime(cutoff.Add(time.Second - 1))
}

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }
