package kubectl

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/cli/kubectl/show"
)

func (a *app) streamsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "streams [NAME]", Short: "List FelixStreams and FelixCaches and their health",
		Long: `List the FelixStreams and FelixCaches of a FelixBroker, or of the whole namespace if NAME is omitted.
Streams and caches that the brokers store without such an object, in any tenant, follow under UNMANAGED.
Those of other namespaces' objects follow under SHARED. For another namespace's FelixBroker, NAME is NAME.NAMESPACE.

  LED      Number of shards that have a leader.
  IN-SYNC  Number of shards whose replicas are all in sync.
  BYTES    Size of the log, refreshed every five minutes.`,
		Example: "  kubectl felix streams\n  kubectl felix streams felix -o wide",
		Args:    argCount(0, 1),
	}
	output := outputFlag(cmd, "wide", "json", "yaml")
	a.registerBrokerCompletion(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		api, err := a.connect()
		if err != nil {
			return err
		}
		brokerName := ""
		if len(args) > 0 {
			brokerName = args[0]
		}
		all, err := api.Streams(cmd.Context(), brokerName)
		if err != nil {
			return err
		}
		slices.SortFunc(all, func(x, y v1alpha1.FelixStream) int { return strings.Compare(x.Name, y.Name) })
		caches, err := api.Caches(cmd.Context(), brokerName)
		if err != nil { // A Role that predates FelixCaches cannot list them, so show only the streams.
			fmt.Fprintln(a.env.Stderr, "warning: caches are not shown:", oneLine(err))
		}
		var unmanaged, shared []show.UnmanagedEntry
		for _, e := range a.unmanaged(cmd.Context(), api, brokerName, all, caches) {
			if e.Owner == "" {
				unmanaged = append(unmanaged, e)
			} else {
				shared = append(shared, e)
			}
		}
		a.warnOfStaleStatus(cmd.Context(), api, brokerName)
		if *output == "json" || *output == "yaml" {
			for i := range all {
				all[i].ManagedFields = nil
			}
			return a.printEncoded(*output, struct {
				v1alpha1.FelixStreamList
				Caches    []v1alpha1.FelixCache `json:"caches,omitempty"`
				Unmanaged []show.UnmanagedEntry `json:"unmanaged,omitempty"`
				Shared    []show.UnmanagedEntry `json:"shared,omitempty"`
			}{v1alpha1.FelixStreamList{Items: all}, caches, unmanaged, shared})
		}
		if len(all) > 0 || len(unmanaged)+len(shared) == 0 {
			show.Streams(a.env.Stdout, all, a.env.Now(), *output == "wide")
		}
		if len(caches) > 0 {
			fmt.Fprintln(a.env.Stdout)
			show.Caches(a.env.Stdout, caches, a.env.Now(), *output == "wide")
		}
		if len(unmanaged) > 0 {
			fmt.Fprintln(a.env.Stdout)
			show.Unmanaged(a.env.Stdout, unmanaged)
		}
		if len(shared) > 0 {
			fmt.Fprintln(a.env.Stdout)
			show.Shared(a.env.Stdout, shared)
		}
		return nil
	}
	return cmd
}
