package kubectl

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/cli/clusterops"
	"felix.dev/felix/internal/cli/kubectl/decide"
)

func (a *app) finalizeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "finalize [NAME]", Short: "Finalize an upgrade and enable its features",
		Long: `Finalize an upgrade now. Until then, brokers write only formats that the previous release can read,
so you can restore the previous image. Finalizing enables the features that need newer formats.
It cannot be undone: images that do not support the finalized format version no longer start.

By default the operator finalizes 24 hours after a healthy rollout; see spec.updateStrategy.finalize.
'kubectl felix status' shows the finalized and supported versions.`,
		Example: "  kubectl felix finalize",
		Args:    argCount(0, 1),
	}
	a.registerBrokerCompletion(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		name := ""
		if len(args) > 0 {
			name = args[0]
		}
		return a.withCluster(cmd.Context(), name, func(ctx context.Context, v *clusterView) error {
			if err := decide.Finalize(v.broker, v.cluster); err != nil {
				return err
			}
			clusterops.PrintChanges(a.env.Stderr, v.cluster.Format.Changes)
			var result admin.FormatVersions
			err := v.clients.tryEach(ctx, clusterops.Finalize(&result))
			if err != nil {
				return fmt.Errorf("finalize: %w", err)
			}
			_, err = fmt.Fprintf(a.env.Stdout, "format version: %d finalized, %d supported\n", result.Finalized, result.Supported)
			return err
		})
	}
	return cmd
}
