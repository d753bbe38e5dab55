package felix

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/auth"
	"felix.dev/felix/internal/cli/clusterops"
	"felix.dev/felix/internal/text/term"
)

func (a *app) tokenSignOut() *cobra.Command {
	cmd := &cobra.Command{
		Use: "sign-out [TOKEN]", Short: "Reject one token or login session",
		Long: clusterops.SignOutHelp + `

To revoke a token that you have, pass it instead of the flags. TOKEN is the token itself, @FILE, or - for standard input.` + revocationPermissionHelp,
		Example: "  felix token sign-out @ann.token\n  felix token sign-out --subject ann --id wDbzkpdyjoXEmivJu84FRQ --keep 15m",
		Args:    checkArgs(cobra.MaximumNArgs(1)),
	}
	signOut := clusterops.NewSignOut(cmd.Flags())
	a.addConnectionFlags(cmd)
	output := outputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := a.completeSignOut(signOut, args); err != nil {
			return err
		}
		return a.withAdmin(cmd.Context(), func(ctx context.Context, q adminClient) error {
			if signOut.Tenant == "" {
				signOut.Tenant = q.tenant
			}
			var result admin.SignOutResult
			if err := q.send(ctx, "sign out", signOut.Request(&result)); err != nil {
				return err
			}
			if err := a.printResult(output.value, result, clusterops.SignOutText(&result.SignOut)); err != nil {
				return err
			}
			return clusterops.CheckSignOut(a.env.Stderr, &result)
		})
	}
	return cmd
}

// completeSignOut fills in a sign-out from its flags, or from the token in args.
func (a *app) completeSignOut(s *clusterops.SignOut, args []string) error {
	switch {
	case len(args) == 0:
		if err := s.Parse(time.Now()); err != nil {
			return usagef("%v, unless you pass a token", err)
		}
		return nil
	case s.HasFlags():
		return usagef("pass either a token, or --subject, --id and --keep")
	}
	text, err := a.tokenToShow(args)
	if err != nil {
		return err
	}
	token, err := parseTokenUnverified(text)
	if err != nil {
		return err
	}
	if token.ID == "" || token.Expires.IsZero() {
		return fmt.Errorf("the token lacks the claim jti or exp; revoke its subject with 'felix token revoke --subject %q'", token.Subject)
	}
	if token.Issuer != auth.Issuer { // an OIDC rule can take the subject from any claim
		return fmt.Errorf("the token is not a signed token of Felix, so its subject is not known; pass --subject, --id %q and --keep", token.ID)
	}
	s.SignOutRequest = admin.SignOutRequest{Tenant: token.Tenant, Subject: token.Subject, ID: token.ID, Expires: token.Expires}
	if token.Session != "" {
		a.notice("other tokens of this login session stay valid; to revoke them too, pass --subject, --id %q and --keep", token.Session)
	}
	return nil
}

func (a *app) tokenSignOuts() *cobra.Command {
	cmd := &cobra.Command{
		Use: "sign-outs", Short: "List the tokens and login sessions that are signed out",
		Long:    clusterops.SignOutsHelp + "\n\nYour token needs tenant.manage on the tenant, or stream.read or stream.manage on all of its streams.",
		Example: "  felix token sign-outs --subject ann",
		Args:    checkArgs(cobra.NoArgs),
	}
	a.addConnectionFlags(cmd)
	output := outputFlag(cmd)
	subject := cmd.Flags().String("subject", "", "list only this subject's sign-outs")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return a.withAdmin(cmd.Context(), func(ctx context.Context, q adminClient) error {
			var list []admin.SignOut
			if err := q.send(ctx, "list sign-outs", clusterops.SignOuts(admin.SignOutQuery{Tenant: q.tenant, Subject: *subject}, &list)); err != nil {
				return err
			}
			if len(list) == 0 && output.value == "table" {
				fmt.Fprintln(a.env.Stderr, "no sign-outs")
				return nil
			}
			return printAs(a.env.Stdout, output.value, list, func() *term.Table { return clusterops.SignOutTable(term.NewTable, list) })
		})
	}
	return cmd
}
