package kubectl

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/cli/kubectl/decide"
	"felix.dev/felix/internal/cli/kubectl/kube"
)

func (a *app) recoverCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "recover [NAME]", Short: "Diagnose broker or quorum loss and list recovery options",
		Long: `Diagnose broker or quorum loss and list recovery options. Without one of the options below, this
command changes nothing.

After quorum loss, bring back a majority of the brokers with their original volumes if possible.
Otherwise, force a recovery from one broker, or restore a backup into a new FelixBroker. With volume
snapshots, restore the volumes of all brokers from the same backup, including those that survived.
If only some are restored, each Raft group keeps one history and quarantines the other.

  --survivor POD Continue the cluster from this broker's volume alone, and fence the other brokers.
                 Acknowledged records can be lost. Allowed only after quorum is lost.
  --give-up POD  Delete the PersistentVolumeClaim (PVC) and pod of a broker whose volume is lost.
                 The broker rejoins empty and copies replicated data from its peers. Requires quorum.
  --recreate     Delete the FelixBroker and all its PVCs, then recreate it empty. Allowed only
                 after quorum is lost.

These options list the data that will be lost and require a confirmation phrase.`,
		Example: "  kubectl felix recover\n  kubectl felix recover felix --give-up felix-2\n  kubectl felix recover felix --survivor felix-0\n  kubectl felix recover felix --recreate",
		Args:    argCount(0, 1),
	}
	o := &recoverOptions{}
	f := cmd.Flags()
	f.StringVar(&o.giveUp, "give-up", "", "delete this pod and its PVC so that the broker rejoins empty")
	f.StringVar(&o.survivor, "survivor", "", "force a recovery from this pod's volume")
	f.BoolVar(&o.recreate, "recreate", false, "delete the FelixBroker and all its data, then recreate it")
	f.StringVar(&o.confirm, "confirm", "", "confirmation phrase, to skip the prompt in scripts")
	f.StringVar(&o.saveFile, "save", "", "file in which --recreate saves the FelixBroker manifest (default NAME-before-recreate.yaml)")
	f.DurationVar(&o.wait.timeout, "timeout", 0, "maximum time to wait for --survivor and for each step of --recreate; 0 means no limit")
	cmd.MarkFlagsMutuallyExclusive("give-up", "survivor", "recreate")
	a.registerBrokerCompletion(cmd)
	a.registerFlagCompletion(cmd, "give-up", a.podNames)
	a.registerFlagCompletion(cmd, "survivor", a.podNames)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx := cmd.Context()
		api, b, err := a.connectTo(ctx, args)
		if err != nil {
			return err
		}
		s, err := a.readSnapshot(ctx, api, b)
		if err != nil {
			return err
		}
		switch {
		case o.giveUp != "":
			return a.discardVolume(ctx, api, s, o)
		case o.survivor != "":
			return a.forceRecovery(ctx, api, s, o)
		case o.recreate:
			return a.recreate(ctx, api, s, o)
		}
		a.printDiagnosis(decide.Diagnose(s))
		return nil
	}
	return cmd
}

type recoverOptions struct {
	giveUp, survivor, confirm, saveFile string
	recreate                            bool
	wait                                waitOptions
}

// readSnapshot reads the state for a diagnosis. Unlike gather, it fails if any Kubernetes object is unreadable, because
// an unreadable PVC must not be mistaken for a lost PVC.
func (a *app) readSnapshot(ctx context.Context, api *kube.API, b *v1alpha1.FelixBroker) (*decide.Snapshot, error) {
	s := &decide.Snapshot{Broker: b}
	var err error
	if s.Pods, err = api.Pods(ctx, b.Name); err != nil {
		return nil, err
	}
	if s.Claims, err = api.Claims(ctx, b.Name); err != nil {
		return nil, err
	}
	if s.Streams, err = api.Streams(ctx, b.Name); err != nil {
		return nil, err
	}
	q, err := a.connectAdmin(ctx, api, b, s.Pods)
	if err != nil {
		fmt.Fprintf(a.env.Stderr, "cannot get credentials for the admin API: %s\n", oneLine(err))
		return s, nil
	}
	defer q.close()
	s.Queried = true
	if s.Cluster, err = q.queryCluster(ctx); err != nil {
		s.Queried = remedyOf(err) == "" // a permission error does not show that the brokers are down
		fmt.Fprintf(a.env.Stderr, "cannot query the brokers: %s\n", oneLine(err))
		return s, nil
	}
	s.Owned = ownedShards(ctx, q)
	return s, nil
}

// ownedShards returns the unreplicated shards of each broker by node ID, or nil if they cannot be listed.
func ownedShards(ctx context.Context, q *adminClients) map[string][]string {
	var all []admin.Stream
	err := q.tryEach(ctx, func(ctx context.Context, c *admin.Client) (err error) {
		all, err = c.Entries(ctx)
		return err
	})
	if err != nil {
		return nil
	}
	byNode := map[string][]string{}
	for _, s := range all {
		for _, shard := range s.Shards {
			if shard.Owner != "" {
				byNode[shard.Owner] = append(byNode[shard.Owner], fmt.Sprintf("%s#%d", s.Spec.Name, shard.Shard))
			}
		}
	}
	return byNode
}

func (a *app) printDiagnosis(d decide.Diagnosis) {
	w := a.env.Stdout
	fmt.Fprintln(w, d.Summary+".")
	if d.Verdict != decide.Healthy && d.Verdict != decide.Stopped && len(d.Brokers) > 0 {
		fmt.Fprintln(w)
		for _, p := range d.Brokers {
			line := fmt.Sprintf("  %s: %s", p.Pod, p.Availability)
			if p.Voter {
				line += ", voter"
			}
			if p.Detail != "" {
				line += "; " + p.Detail
			}
			fmt.Fprintln(w, line)
		}
	}
	if len(d.Options) > 0 {
		fmt.Fprintf(w, "\nRecovery options:\n  - %s\n", strings.Join(d.Options, "\n  - "))
	}
}
