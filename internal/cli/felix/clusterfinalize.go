package felix

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/cli/clusterops"
	"felix.dev/felix/internal/text/usertext"
)

func (a *app) clusterFinalize() *cobra.Command {
	cmd := &cobra.Command{
		Use: "finalize", Short: "Finalize an upgrade and enable its features",
		Long: `Finalize the upgrade of a cluster or a standalone broker. Until then, brokers write only formats that the previous
release can read, so you can roll back. Finalizing enables the features that need newer formats. It cannot be undone:
releases that do not support the finalized format version no longer start.

All brokers must be reachable and support the same format version. The token must belong to auth.system_tenant and have
the permission tenant.manage:cluster, also for a standalone broker. The token of 'felix serve --dev' qualifies.`,
		Example: "  felix cluster finalize --dry-run   # show the finalized and supported versions\n  felix cluster finalize",
		Args:    checkArgs(cobra.NoArgs),
	}
	a.addConnectionFlags(cmd)
	output := outputFlag(cmd)
	dryRun := cmd.Flags().Bool("dry-run", false, "show the format versions without changing them")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return a.withAdmin(cmd.Context(), func(ctx context.Context, q adminClient) error {
			var v admin.FormatVersions
			err := q.send(ctx, "finalize", func(ctx context.Context, c *admin.Client) (err error) {
				v, err = c.FormatVersions(ctx)
				return err
			})
			changes := v.Changes
			// A token that may not read the versions gets the error that names the permission to finalize.
			if !*dryRun && (err == nil || errors.Is(err, &admin.Error{Code: admin.CodeForbidden})) {
				err = q.send(ctx, "finalize", clusterops.Finalize(&v))
			}
			if errors.As(err, new(clusterops.BlockedError)) {
				return err
			}
			clusterops.PrintChanges(a.env.Stderr, changes)
			switch {
			case errors.Is(err, &admin.Error{Code: admin.CodeNotFound}):
				return fmt.Errorf("%w; connect to a broker that is upgraded to a release with finalization", err)
			case err != nil:
				return err
			}
			return a.printResult(output.value, v, describeFormat(v))
		})
	}
	return cmd
}

func describeFormat(v admin.FormatVersions) string {
	line := fmt.Sprintf("format version: %d finalized, %d supported", v.Finalized, v.Supported)
	switch {
	case len(v.Blockers) > 0:
		return line + "; cannot be finalized yet: " + usertext.Escape(strings.Join(v.Blockers, ", "))
	case v.Finalized < v.Supported:
		return line + "; you can roll back until you run 'felix cluster finalize'"
	}
	return line
}
