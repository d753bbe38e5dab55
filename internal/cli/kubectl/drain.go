package kubectl

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/cli/clusterops"
	"felix.dev/felix/internal/cli/kubectl/decide"
	"felix.dev/felix/internal/cli/kubectl/kube"
)

// pauseTimeout is how long drain --pause waits for the operator to observe the pause before it fails without draining.
const pauseTimeout = time.Minute

func (a *app) drainCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "drain POD", Short: "Move all leaders, replicas and shards off a broker",
		Long: `Move all leaders, replicas and unreplicated shards off the broker in POD, and wait for the move to
finish. The broker receives no new assignments until you run drain --undo.

Memory shards lose their records when they move. If the broker has any, the command warns first,
and asks for confirmation if standard input is a terminal. A drain removes the pins on the broker.

The operator reverts a manual drain unless the FelixBroker is paused, so use --pause. To remove a
broker permanently, lower spec.replicas instead. The operator then drains and removes the broker
with the highest ordinal.`,
		Example: "  kubectl felix drain felix-2 --pause\n  kubectl felix drain felix-2 --undo && kubectl felix resume felix",
		Args:    argCount(1, 1),
	}
	f := cmd.Flags()
	brokerName := f.String("broker", "", "FelixBroker name; required if the namespace has more than one")
	undo := f.Bool("undo", false, "cancel the drain and return the broker to service")
	pause := f.Bool("pause", false, "pause reconciliation of the FelixBroker before draining")
	yes := f.Bool("yes", false, "do not ask before discarding the records of Memory shards")
	w := &waitOptions{}
	a.registerPodCompletion(cmd)
	f.DurationVar(&w.timeout, "timeout", 0, "maximum time to wait for the drain; 0 means no limit")
	f.BoolVar(&w.noWait, "no-wait", false, "start the drain and return immediately")
	a.registerFlagCompletion(cmd, "broker", a.brokerNames)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return a.withCluster(cmd.Context(), *brokerName, func(ctx context.Context, v *clusterView) error {
			m, err := decide.Member(v.broker, v.cluster, args[0])
			if err != nil {
				return err
			}
			if *undo {
				return a.undrain(ctx, v, m)
			}
			return a.drain(ctx, v, m, *pause, *yes, w)
		})
	}
	return cmd
}

// clusterView is a FelixBroker with its admin clients and current cluster status.
type clusterView struct {
	api     *kube.API
	broker  *v1alpha1.FelixBroker
	clients *adminClients
	cluster *admin.ClusterStatus
	// brokerFlag is " --broker NAME" if the command named the FelixBroker, because a suggested command must name it too.
	brokerFlag string
}

// withCluster connects to a FelixBroker's brokers, reads the cluster status and passes both to the callback.
func (a *app) withCluster(ctx context.Context, name string, do func(context.Context, *clusterView) error) error {
	api, err := a.connect()
	if err != nil {
		return err
	}
	var args []string
	var brokerFlag string
	if name != "" {
		args, brokerFlag = []string{name}, " --broker "+name
	}
	b, err := selectBroker(ctx, api, args)
	if err != nil {
		return err
	}
	q, err := a.connectPods(ctx, api, b)
	if err != nil {
		return err
	}
	defer q.close()
	c, err := q.queryCluster(ctx)
	if err != nil {
		return err
	}
	return do(ctx, &clusterView{api, b, q, c, brokerFlag})
}

func (a *app) undrain(ctx context.Context, v *clusterView, m *admin.ClusterBroker) error {
	err := v.clients.tryEach(ctx, clusterops.Undrain(m.Node))
	if err != nil {
		return err
	}
	fmt.Fprintf(a.env.Stdout, "%s is back in service\n", m.Node)
	if v.broker.Spec.State == v1alpha1.StatePaused {
		fmt.Fprintf(a.env.Stderr, "%s/%s is still paused; run 'kubectl felix resume %s' to resume reconciliation\n", v.broker.Namespace, v.broker.Name, v.broker.Name)
	}
	return nil
}

func (a *app) drain(ctx context.Context, v *clusterView, m *admin.ClusterBroker, pause, yes bool, w *waitOptions) error {
	first, err := decide.Drain(v.broker, m, pause)
	if err != nil {
		return err
	}
	clusterops.Warn(a.env.Stderr, clusterops.ReplicationWarning(v.cluster, m.Node))
	if err := a.confirmDrain(ctx, m, yes); err != nil {
		return err
	}
	if first {
		if err := a.pauseReconciliation(ctx, v); err != nil {
			return err
		}
	}
	if err := v.clients.tryEach(ctx, clusterops.Drain(m.Node)); err != nil {
		if ctx.Err() != nil {
			return partialErrorf(err, "the drain may continue in the background; to cancel it, run 'kubectl felix drain %s --undo%s'", decide.PodOf(v.broker, m.Node), v.brokerFlag)
		}
		return err
	}
	if w.noWait {
		fmt.Fprintf(a.env.Stdout, "%s is being drained\n", m.Node)
		return nil
	}
	err = a.poll(ctx, w, "the drain of "+m.Node, func(ctx context.Context) (string, bool, error) {
		c, err := v.clients.queryCluster(ctx)
		switch {
		case err != nil && remedyOf(err) != "":
			return "", false, err
		case err != nil:
			// Keep polling, because the brokers may be only briefly unreachable.
			return oneLine(err), false, nil
		}
		progress, _, done := clusterops.DrainProgress(c, m.Node)
		return progress, done, nil
	})
	if err != nil {
		return partialErrorf(err, "the drain will continue in the background; to cancel it, run 'kubectl felix drain %s --undo%s'", decide.PodOf(v.broker, m.Node), v.brokerFlag)
	}
	fmt.Fprintf(a.env.Stdout, "drained %s; to return it to service, run 'kubectl felix drain %s --undo%s'\n", m.Node, decide.PodOf(v.broker, m.Node), v.brokerFlag)
	return nil
}

// confirmDrain warns if a drain discards records. On a terminal, it then asks for confirmation unless yes is set.
func (a *app) confirmDrain(ctx context.Context, m *admin.ClusterBroker, yes bool) error {
	if discards := clusterops.Warn(a.env.Stderr, clusterops.DrainWarning(m)); !discards || yes || !isTerminal(a.env.Stdin) {
		return nil
	}
	fmt.Fprint(a.env.Stderr, "Continue? [y/N] ")
	answer, err := a.readLine(ctx)
	if err == nil && !clusterops.IsYes(answer) {
		return errors.New("not confirmed, nothing was changed")
	}
	return err
}

// pauseReconciliation pauses the FelixBroker and waits until the operator has observed the pause. Otherwise the
// operator would revert a manual drain.
func (a *app) pauseReconciliation(ctx context.Context, v *clusterView) error {
	change, err := decide.State(v.broker, v1alpha1.StatePaused)
	if err != nil {
		return err
	}
	changed, err := a.applyChange(ctx, v.api, v.broker, change)
	if err != nil {
		return err
	}
	w := &waitOptions{timeout: pauseTimeout, timeoutMessage: "drain not started: the operator has not observed the pause; if the operator is down, repeat the command to drain anyway"}
	return a.awaitObserved(ctx, v.api, changed, w, "pausing")
}
