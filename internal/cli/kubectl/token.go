package kubectl

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/cli/clusterops"
	"felix.dev/felix/internal/cli/kubectl/decide"
	"felix.dev/felix/internal/text/term"
)

func (a *app) tokenCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "token", Short: "Revoke the tokens of OIDC users and the certificates of mirrors",
		Example: "  kubectl felix token revoke --subject ann\n  kubectl felix token revocations",
		Args:    cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return usagef("unknown command %q", args[0])
			}
			return cmd.Help()
		},
	}
	revoke := &cobra.Command{
		Use: "revoke [NAME]", Short: "Reject a subject's tokens and end their sessions", Long: clusterops.RevokeHelp,
		Example: "  kubectl felix token revoke --subject ann\n  kubectl felix token revoke --subject ann --tenant shop --before forever",
	}
	lift := &cobra.Command{
		Use: "lift [NAME]", Short: "Accept a revoked subject's tokens again", Long: clusterops.LiftHelp,
		Example: "  kubectl felix token lift --subject ann",
	}
	cmd.AddCommand(a.revocationCommand(revoke, clusterops.NewRevoke(revoke.Flags())), a.revocationsCommand(), a.revocationCommand(lift, clusterops.NewLift(lift.Flags())))
	cmd.AddCommand(a.signOutCommand(), a.signOutsCommand())
	return cmd
}

// revocationCommand completes a command that applies change.
func (a *app) revocationCommand(cmd *cobra.Command, change *clusterops.RevocationChange) *cobra.Command {
	cmd.Args = argCount(0, 1)
	tenant := cmd.Flags().String("tenant", "", "tenant of the tokens; defaults to the only tenant in spec.auth.oidc")
	output := outputFlag(cmd, "json", "yaml")
	a.registerBrokerCompletion(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := change.Parse(a.env.Now()); err != nil {
			return &usageError{err}
		}
		ctx := cmd.Context()
		return a.withRevocations(ctx, args, func(q *adminClients) (err error) {
			trusted := oidcTenants(q.broker)
			if change.Subject != clusterops.MirrorSubject {
				if change.Tenant, err = tokenTenant(*tenant, trusted, q.broker.Namespace); err != nil {
					return err
				}
			}
			var result admin.RevocationResult
			if err := q.tryEach(ctx, change.Request(&result)); err != nil {
				return fmt.Errorf("%s: %w", change.Operation(), err)
			}
			if err := a.printResult(*output, result, change.Text(&result.Revocation)); err != nil {
				return err
			}
			if change.Tenant != "" && !slices.Contains(trusted, change.Tenant) { // a relay pool may still have an issuer for the tenant
				fmt.Fprintf(a.env.Stderr, "warning: spec.auth.oidc of FelixBroker %s has no issuer for tenant %q; check --tenant\n", q.broker.Name, change.Tenant)
			}
			return change.Check(a.env.Stderr, &result)
		})
	}
	return cmd
}

// oidcTenants returns the tenants that trust an OIDC issuer, in order.
func oidcTenants(b *v1alpha1.FelixBroker) (tenants []string) {
	for i := range b.Spec.Auth.OIDC {
		tenants = append(tenants, b.Spec.Auth.OIDC[i].Tenant)
	}
	slices.Sort(tenants)
	return slices.Compact(tenants)
}

// tokenTenant returns the tenant of the tokens to revoke. An OIDC token has the tenant of its issuer's entry, which
// need not be the namespace.
func tokenTenant(flag string, trusted []string, namespace string) (string, error) {
	switch {
	case flag != "":
		return flag, nil
	case len(trusted) == 0:
		return namespace, nil
	case len(trusted) > 1:
		return "", usagef("--tenant is required, because spec.auth.oidc has several tenants: %s", strings.Join(trusted, ", "))
	}
	return trusted[0], nil
}

func (a *app) revocationsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "revocations [NAME]", Short: "List the revoked subjects",
		Long: `List the revoked subjects of all tenants. Brokers reject a subject's tokens that were issued before
the time in ISSUED-BEFORE.`,
		Example: "  kubectl felix token revocations\n  kubectl felix token revocations --tenant shop -o json",
		Args:    argCount(0, 1),
	}
	tenant := cmd.Flags().String("tenant", "", "list only this tenant's revocations")
	output := outputFlag(cmd, "json", "yaml")
	asJSON := cmd.Flags().Bool("json", false, "shorthand for --output json")
	a.registerBrokerCompletion(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *asJSON {
			*output = "json"
		}
		return a.withRevocations(cmd.Context(), args, func(q *adminClients) error {
			var list []admin.Revocation
			switch err := q.tryEach(cmd.Context(), clusterops.Revocations(*tenant, &list)); {
			case err != nil:
				return fmt.Errorf("list revocations: %w", err)
			case *output != "":
				return a.printEncoded(*output, list)
			case len(list) == 0:
				fmt.Fprintln(a.env.Stderr, "no revocations are visible")
				return nil
			}
			return clusterops.RevocationTable(term.NewKubectlTable, list).Write(a.env.Stdout)
		})
	}
	return cmd
}

// withRevocations connects to the brokers that store a FelixBroker's revocations.
func (a *app) withRevocations(ctx context.Context, args []string, do func(*adminClients) error) error {
	api, b, err := a.connectTo(ctx, args)
	if err != nil {
		return err
	}
	if b.Spec.Upstream != nil {
		return &decide.Refusal{Reason: b.Name + " is a relay pool, which copies its revocations from the upstream", Remedy: "run the command for the upstream's FelixBroker"}
	}
	q, err := a.connectPods(ctx, api, b)
	if err != nil {
		return err
	}
	defer q.close()
	return do(q)
}
