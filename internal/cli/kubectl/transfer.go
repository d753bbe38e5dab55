package kubectl

import (
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"felix.dev/felix/internal/cli/clusterops"
	"felix.dev/felix/internal/cli/kubectl/decide"
)

func (a *app) transferCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "transfer-leader GROUP|POD", Short: "Transfer Raft leadership to another broker",
		Long: `Transfer the leadership of one Raft group, or of all groups led by the broker in POD. Group 0 is
the metadata group. For GROUP, the new leader is --to or, by default, the preferred leader. For POD,
each group moves to the eligible member that leads the fewest groups.

With --to or POD, the new leaders are pinned until you run 'kubectl felix unpin'. With --no-pin, the
cluster soon returns each group to its preferred leader. It also does so until an upgrade is
finalized, and the command then prints a warning.`,
		Example: "  kubectl felix transfer-leader 3\n  kubectl felix transfer-leader 0 --to felix-1\n  kubectl felix transfer-leader felix-2",
		Args:    argCount(1, 1),
	}
	brokerName := cmd.Flags().String("broker", "", "FelixBroker name; required if the namespace has more than one")
	to := cmd.Flags().String("to", "", "pod name or node ID of the new leader; requires GROUP")
	noPin := cmd.Flags().Bool("no-pin", false, "let the cluster return the groups to their preferred leaders shortly")
	a.registerPodCompletion(cmd)
	a.registerFlagCompletion(cmd, "to", a.podNames)
	a.registerFlagCompletion(cmd, "broker", a.brokerNames)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return a.withCluster(cmd.Context(), *brokerName, func(ctx context.Context, v *clusterView) error {
			all, err := planTransfers(v, args[0], *to)
			if err != nil {
				return err
			}
			_, notGroup := strconv.ParseUint(args[0], 10, 32)
			return a.transfer(ctx, v, all, !*noPin && (*to != "" || notGroup != nil))
		})
	}
	return cmd
}

func planTransfers(v *clusterView, target, to string) ([]decide.Transfer, error) {
	if to != "" {
		m, err := decide.Member(v.broker, v.cluster, to)
		if err != nil {
			return nil, err
		}
		to = m.Node
	}
	if group, err := strconv.ParseUint(target, 10, 32); err == nil {
		t, err := decide.TransferOne(v.cluster, uint32(group), to)
		return []decide.Transfer{t}, err
	}
	if to != "" {
		return nil, usagef("--to requires a group number, not a pod")
	}
	m, err := decide.Member(v.broker, v.cluster, target)
	if err != nil {
		return nil, err
	}
	all, ineligible := decide.TransferAll(v.cluster, m.Node)
	if len(ineligible) > 0 {
		return nil, &decide.Refusal{Reason: fmt.Sprintf("no other broker is eligible to lead groups %v", ineligible), Remedy: "run 'kubectl felix status -o wide' for details"}
	}
	return all, nil
}

func (a *app) transfer(ctx context.Context, v *clusterView, all []decide.Transfer, pin bool) error {
	if len(all) == 0 {
		fmt.Fprintln(a.env.Stdout, "the broker does not lead any group")
		return nil
	}
	pinned := false
	for _, t := range all {
		var err error
		if pin {
			err = v.clients.tryEach(ctx, clusterops.TransferAndPin(t.Group, t.To, &pinned))
		} else if t.From != t.To {
			err = v.clients.tryEach(ctx, clusterops.Transfer(t.Group, t.To))
		}
		switch {
		case err != nil:
			return fmt.Errorf("group %d: %w", t.Group, err)
		case t.From == t.To:
			fmt.Fprintf(a.env.Stdout, "group %d is already led by %s\n", t.Group, t.To)
		default:
			fmt.Fprintf(a.env.Stdout, "group %d: leadership transferred from %s to %s\n", t.Group, t.From, t.To)
		}
	}
	if pinned {
		fmt.Fprintln(a.env.Stderr, "the new leaders are pinned until you run 'kubectl felix unpin GROUP' or 'kubectl felix unpin --all'")
	} else if pin {
		fmt.Fprintln(a.env.Stderr, clusterops.Temporary)
	}
	return nil
}
