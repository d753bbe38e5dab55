package felix

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/text/term"
)

func (a *app) clusterDeleteQuarantine() *cobra.Command {
	cmd := &cobra.Command{
		Use: "delete-quarantine BROKER", Short: "Delete a broker's quarantined data",
		Long: `Permanently delete the data that a broker quarantined when its replicas diverged from the majority, or when it rejoined
after a removal. This frees the space and clears the alerts. The data may be the only copy of some records.
'felix cluster status' lists the directories of diverged replicas. Those of removed instances are under removed/.`,
		Example: "  felix cluster delete-quarantine felix-2 --yes",
		Args:    checkArgs(cobra.ExactArgs(1)),
	}
	a.addConnectionFlags(cmd)
	a.completeBrokers(cmd)
	yes := cmd.Flags().Bool("yes", false, "confirm the deletion")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !*yes {
			return usagef("quarantined data may be the only copy of some records; pass --yes to delete it")
		}
		return a.withAdmin(cmd.Context(), func(ctx context.Context, q adminClient) error {
			err := q.change(ctx, "delete quarantine", func(ctx context.Context, id string) error { return q.DeleteQuarantined(ctx, args[0], id) })
			if err == nil {
				_, err = fmt.Fprintf(a.env.Stdout, "deleted the quarantined replicas of %s\n", args[0])
			}
			return err
		})
	}
	return cmd
}

func divergedTable(st *admin.ClusterStatus) *term.Table {
	t := term.NewTable("DIVERGED", ">GROUP", "QUARANTINE", "?DETECTED")
	for _, d := range st.Diverged {
		if d.Directory == "" {
			t.Row(d.Node, d.Group, "pending", "")
		} else {
			t.Row(d.Node, d.Group, d.Directory, d.Detected.Format(time.RFC3339))
		}
	}
	return t
}
