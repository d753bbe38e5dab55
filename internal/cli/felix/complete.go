package felix

import (
	"context"
	"time"

	"github.com/spf13/cobra"
)

// completionTimeout limits the admin request of a shell completion. If it expires, no names are offered.
const completionTimeout = 2 * time.Second

// completeStreams registers stream names as the shell completions of a command's first maxArgs arguments.
// Without a reachable broker, it offers none.
func (a *app) completeStreams(cmd *cobra.Command, maxArgs int) {
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if len(args) >= maxArgs {
			return nil, cobra.ShellCompDirectiveDefault
		}
		var names []string
		_ = a.withAdmin(cmd.Context(), func(ctx context.Context, q adminClient) error { // shell completion has no way to show an error
			ctx, cancel := context.WithTimeout(ctx, completionTimeout)
			defer cancel()
			streams, err := q.Streams(ctx, q.tenant, "")
			for _, s := range streams {
				names = append(names, formatStream(s.Spec.Namespace, s.Spec.Stream))
			}
			return err
		})
		return names, cobra.ShellCompDirectiveNoFileComp
	}
}
