package felix

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/cli/clusterops"
	"felix.dev/felix/internal/text/term"
)

const revocationPermissionHelp = `

Your token needs tenant.manage on the tenant, or stream.manage on all of its streams. The token of 'felix serve --dev'
qualifies.`

func (a *app) tokenRevoke() *cobra.Command {
	cmd := &cobra.Command{
		Use: "revoke", Short: "Reject a subject's tokens and end their sessions",
		Long: clusterops.RevokeHelp + revocationPermissionHelp,
		Example: `  felix token revoke --subject ann
  felix token revoke --subject ann --keep 31d         # if tokens last at most 30 days
  felix token revoke --subject ann --before forever   # also reject new tokens`,
	}
	return a.revocationCommand(cmd, clusterops.NewRevoke(cmd.Flags()))
}

func (a *app) tokenLift() *cobra.Command {
	cmd := &cobra.Command{
		Use: "lift", Short: "Accept a revoked subject's tokens again",
		Long:    clusterops.LiftHelp + revocationPermissionHelp,
		Example: "  felix token lift --subject ann",
	}
	return a.revocationCommand(cmd, clusterops.NewLift(cmd.Flags()))
}

// revocationCommand completes a command that applies change.
func (a *app) revocationCommand(cmd *cobra.Command, change *clusterops.RevocationChange) *cobra.Command {
	cmd.Args = checkArgs(cobra.NoArgs)
	a.addConnectionFlags(cmd)
	output := outputFlag(cmd)
	apply := func(ctx context.Context, q adminClient) error {
		var result admin.RevocationResult
		if err := q.send(ctx, change.Operation(), change.Request(&result)); err != nil {
			return err
		}
		if err := a.printResult(output.value, result, change.Text(&result.Revocation)); err != nil {
			return err
		}
		return change.Check(a.env.Stderr, &result)
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := change.Parse(time.Now()); err != nil {
			return &usageError{err}
		}
		if change.Subject == clusterops.MirrorSubject {
			return a.withAdminAnyTenant(func(q adminClient) error { return apply(cmd.Context(), q) })
		}
		return a.withAdmin(cmd.Context(), func(ctx context.Context, q adminClient) error {
			change.Tenant = q.tenant
			if revokesToken(change, q.settings.Token.Value) {
				fmt.Fprintf(a.env.Stderr, "warning: this revokes the token that you are using (%s); to lift the revocation, you will need another one\n", q.settings.Token.From)
			}
			return apply(ctx, q)
		})
	}
	return cmd
}

// revokesToken reports whether change rejects a token, judging by its claims. An OIDC token does not name its tenant.
func revokesToken(change *clusterops.RevocationChange, token string) bool {
	own, err := parseTokenUnverified(token)
	return err == nil && own.Subject == change.Subject && (own.Tenant == change.Tenant || own.Tenant == "") && change.Rejects(own.IssuedAt)
}

func (a *app) tokenRevocations() *cobra.Command {
	cmd := &cobra.Command{
		Use: "revocations", Short: "List the revoked subjects",
		Long: `List the tenant's revoked subjects. Brokers reject a subject's tokens that were issued before the time in ISSUED-BEFORE.
The revocation of mirrors' certificates has no tenant, so only --all-tenants shows it.

Your token needs tenant.manage on the tenant, or stream.read or stream.manage on all of its streams.`,
		Example: "  felix token revocations\n  felix token revocations --all-tenants --json",
		Args:    checkArgs(cobra.NoArgs),
	}
	a.addConnectionFlags(cmd)
	output, scope := outputFlag(cmd), tenantScopeFlag(cmd)
	asJSON := cmd.Flags().Bool("json", false, "shorthand for --output json")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *asJSON {
			output.value = "json"
		}
		return a.withAdmin(cmd.Context(), func(ctx context.Context, q adminClient) error {
			var list []admin.Revocation
			if err := q.send(ctx, "list revocations", clusterops.Revocations(scope.filter(q), &list)); err != nil {
				return err
			}
			if len(list) == 0 && output.value == "table" {
				fmt.Fprintln(a.env.Stderr, "no revocations are visible to this token")
				return nil
			}
			return printAs(a.env.Stdout, output.value, list, func() *term.Table { return clusterops.RevocationTable(term.NewTable, list) })
		})
	}
	return cmd
}
