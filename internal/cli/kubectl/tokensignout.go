package kubectl

import (
	"fmt"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/cli/clusterops"
	"felix.dev/felix/internal/text/term"
)

func (a *app) signOutCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "sign-out [NAME]", Short: "Reject one token or login session", Long: clusterops.SignOutHelp,
		Example: "  kubectl felix token sign-out --subject ann --id 5f1c9a --keep 1h",
		Args:    argCount(0, 1),
	}
	signOut := clusterops.NewSignOut(cmd.Flags())
	tenant := cmd.Flags().String("tenant", "", "tenant of the tokens; defaults to the only tenant in spec.auth.oidc")
	output := outputFlag(cmd, "json", "yaml")
	a.registerBrokerCompletion(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := signOut.Parse(a.env.Now()); err != nil {
			return &usageError{err}
		}
		return a.withRevocations(cmd.Context(), args, func(q *adminClients) (err error) {
			if signOut.Tenant, err = tokenTenant(*tenant, oidcTenants(q.broker), q.broker.Namespace); err != nil {
				return err
			}
			var result admin.SignOutResult
			if err := q.tryEach(cmd.Context(), signOut.Request(&result)); err != nil {
				return fmt.Errorf("sign out: %w", err)
			}
			if err := a.printResult(*output, result, clusterops.SignOutText(&result.SignOut)); err != nil {
				return err
			}
			return clusterops.CheckSignOut(a.env.Stderr, &result)
		})
	}
	return cmd
}

func (a *app) signOutsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "sign-outs [NAME]", Short: "List the tokens and login sessions that are signed out", Long: clusterops.SignOutsHelp,
		Example: "  kubectl felix token sign-outs --subject ann",
		Args:    argCount(0, 1),
	}
	tenant := cmd.Flags().String("tenant", "", "tenant of the tokens; defaults to the only tenant in spec.auth.oidc")
	subject := cmd.Flags().String("subject", "", "list only this subject's sign-outs")
	output := outputFlag(cmd, "json", "yaml")
	a.registerBrokerCompletion(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return a.withRevocations(cmd.Context(), args, func(q *adminClients) (err error) {
			query := admin.SignOutQuery{Subject: *subject}
			if query.Tenant, err = tokenTenant(*tenant, oidcTenants(q.broker), q.broker.Namespace); err != nil {
				return err
			}
			var list []admin.SignOut
			switch err := q.tryEach(cmd.Context(), clusterops.SignOuts(query, &list)); {
			case err != nil:
				return fmt.Errorf("list sign-outs: %w", err)
			case *output != "":
				return a.printEncoded(*output, list)
			case len(list) == 0:
				fmt.Fprintln(a.env.Stderr, "no sign-outs")
				return nil
			}
			return clusterops.SignOutTable(term.NewKubectlTable, list).Write(a.env.Stdout)
		})
	}
	return cmd
}
