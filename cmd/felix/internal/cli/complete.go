package cli

import (
	"context"
	"time"

	"github.com/spf13/cobra"
)

// completionTimeout limits the admin request of a shell completion.
const completeWithin = 2 * time.Second

// completeStreams registers stream names as the shell completions of a command's first maxArgs arguments.
// Without a reachable broker, it offers none.
func (a *app) completes(cmd *cobra.Command, most int) {
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if len(args) >= most {
			return nil, cobra.ShellCompDirectiveDefault
		}
		var names []string
		_ = a.ask(cmd.Context(), func(ctx context.Context, q asking) error { // completion ignores errors
			ctx, cancel := context.WithTimeout(ctx, completeWithin)
			defer cancel()
			streams, err := q.Streams(ctx, q.tenant, "")
			for _, s := range streams {
				names = append(names, showStream(s.Spec.Namespace, s.Spec.Stream))
			}
			return err
		})
		return names, cobra.ShellCompDirectiveNoFileComp
	}
}
