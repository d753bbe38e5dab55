package felix

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/copy/offline"
)

const recoveryShutdownTimeout = time.Minute

const recoveryWarning = `Forced recovery of cluster %[1]s from broker %[2]s. This cannot be undone.

These are lost:
  - Quorum records that %[2]s had not received, including acknowledged ones
  - all records of Quorum shards that have no replica on %[2]s
  - Durable shards stored on other brokers, and all records of Memory streams
  - stream creations, updates and deletions that %[2]s had not received
  - token revocations and lifts that %[2]s had not received; repeat the recent ones

New records start after an offset gap, so lost offsets are not reused.
Brokers that are fenced and can rejoin only without their old data: %[3]s
`

func (a *app) clusterRecover() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Force a cluster that lost its majority to continue from one broker",
		Long: `Turn one surviving broker into a working cluster, at the cost of the data that it had not received. Use this only if a
majority of the data directories is permanently lost.

Stop all brokers. Run this command on the survivor's host with the --config file and any other flags that you pass to
'felix serve'. It checks the data, states what is lost and asks you to type the cluster id. It is safe to interrupt and repeat.
Afterwards start the survivor as usual, and the other brokers with empty data directories. Keep any old directory,
because 'felix export' can read the records that the survivor lacks.

See docs/operations/forced-recovery.md.`,
		Example: `  felix cluster recover --config broker.yaml --dry-run
  felix cluster recover --config broker.yaml`,
		Args: checkArgs(cobra.NoArgs),
	}
	o, f := serveFlags(cmd), cmd.Flags()
	f.VisitAll(func(flag *pflag.Flag) { flag.Hidden = flag.Name != "config" && flag.Name != "data" })
	confirmed := f.String("confirm", "", "cluster id, to confirm without a prompt; does nothing if that cluster was already recovered")
	dryRun := f.Bool("dry-run", false, "check the data, print the cluster id and what would be lost, and change nothing")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if o.config == "" && !o.cluster.isMember && len(o.cluster.join) == 0 {
			return usagef("pass the --config file or the flags that the surviving broker runs with")
		}
		if !f.Changed("log-level") {
			o.logLevel.value = "warn"
		}
		cfg, err := a.brokerConfig(o, f.Changed)
		if err != nil {
			return err
		}
		if cfg.Cluster == nil {
			return usagef("%s has no cluster section: a standalone broker needs no recovery", o.config)
		}
		return a.recoverCluster(cmd.Context(), cfg, *confirmed, *dryRun)
	}
	return cmd
}

func (a *app) recoverCluster(ctx context.Context, cfg broker.Config, confirmed string, dryRun bool) error {
	plan, err := broker.PlanRecovery(cfg)
	switch {
	case err != nil:
		return err
	case plan.InProgress:
		fmt.Fprintf(a.env.Stdout, "The recovery of cluster %s from broker %s has begun and is not finished.\n", plan.Cluster, plan.Survivor)
		confirmed = plan.Cluster
	case plan.RecoveredFrom(confirmed):
		fmt.Fprintf(a.env.Stdout, "The cluster was already recovered and is now %s. Nothing was changed.\n", plan.Cluster)
		return nil
	default:
		found, err := a.checkSurvivor(&cfg, plan.Survivor)
		if err != nil {
			return err
		}
		fmt.Fprintf(a.env.Stdout, recoveryWarning, plan.Cluster, plan.Survivor, cmp.Or(strings.Join(plan.Fenced, ", "), "none"))
		if len(found.lost) > 0 {
			fmt.Fprintf(a.env.Stdout, "Streams that lose Durable shards: %s\n", strings.Join(found.lost, ", "))
		}
		if len(found.corrupt) > 0 {
			fmt.Fprintf(a.env.Stdout, "Durable shards on %s that are corrupt or incomplete, and remain so: %s\n", plan.Survivor, strings.Join(found.corrupt, ", "))
		}
		if len(found.partial) > 0 {
			fmt.Fprintf(a.env.Stdout, "Compacted shards that %s had only partly copied, where keys of any age may be missing or outdated: %s\n",
				plan.Survivor, strings.Join(found.partial, ", "))
		}
	}
	if dryRun {
		return nil
	}
	if confirmed == "" {
		if confirmed, err = a.prompt(ctx, "\nType the cluster id to continue: "); err != nil {
			return err
		}
	}
	if confirmed != plan.Cluster {
		return usagef("not confirmed: got %q, expected the cluster id; nothing was changed", confirmed)
	}
	// The recovery runs during broker startup. Rejoin is disabled, because it would quarantine a fenced broker's data.
	cfg.Cluster.Recover, cfg.Cluster.Rejoin = &broker.Recovery{Cluster: plan.Cluster, Survivor: plan.Survivor}, false
	b, err := broker.Start(ctx, cfg)
	if err != nil {
		return err
	}
	stopping, cancel := context.WithTimeout(context.WithoutCancel(ctx), recoveryShutdownTimeout)
	defer cancel()
	plan, err = broker.PlanRecovery(cfg)
	if err := errors.Join(err, b.Shutdown(stopping)); err != nil {
		return err
	}
	fmt.Fprintf(a.env.Stdout, "\nRecovered as cluster %s. Start %s, then start the other brokers with empty data directories.\n"+
		"Keep their old directories: 'felix export' can read the records that this cluster lacks.\n", plan.Cluster, plan.Survivor)
	return nil
}

// survivorLosses lists the data that a forced recovery cannot preserve.
type survivorLosses struct {
	lost    []string // streams that lose Durable shards
	corrupt []string // Durable shards that are corrupt
	partial []string // Quorum shards that are incomplete copies of compacted logs
}

// checkSurvivor inspects the data of the surviving broker. It returns an error if the recovery could not finish.
func (a *app) checkSurvivor(cfg *broker.Config, node string) (found survivorLosses, _ error) {
	if dataDir, process := findRunningBroker(cfg.DataDir); dataDir != "" {
		fmt.Fprintf(a.env.Stderr, "the data was not checked, because a broker%s is using %s\n", process, dataDir)
		return found, nil
	}
	if err := broker.CheckSurvivor(*cfg); err != nil {
		return found, err
	}
	dir, err := offline.Open(cfg.DataDir)
	if err != nil {
		return found, err
	}
	defer dir.Close()
	if len(dir.Faults) > 0 {
		return found, fmt.Errorf("cannot recover from broker %s: %s: %w; nothing was changed", node, dir.Faults[0].Path, dir.Faults[0].Err)
	}
	for i := range dir.Shards {
		s := &dir.Shards[i]
		if compacted, _ := seglog.Requires(vfs.OS, s.Dir, seglog.FeatureCompacted); s.Replicated && !compacted {
			continue // broker.CheckSurvivor has read the shard
		}
		name := fmt.Sprintf("%s shard %d", s.Name, s.Index)
		switch _, err := dir.Scan(s, func(seglog.Record) error { return nil }); {
		case !s.Replicated && err != nil:
			found.corrupt = append(found.corrupt, name)
		case errors.Is(err, offline.ErrIncompleteCopy):
			found.partial = append(found.partial, name)
		}
	}
	if log := dir.WAL(); log != nil {
		// A failure here is only a warning, because the recovery checks the catalog itself.
		if found.lost, err = broker.StreamsLostInRecovery(*cfg, log); err != nil {
			fmt.Fprintf(a.env.Stderr, "cannot list the streams that lose Durable shards: %s\n", oneLine(err))
		}
	}
	return found, nil
}

// prompt reads one line from standard input. It returns "" if the input ends or fails first.
func (a *app) prompt(ctx context.Context, text string) (string, error) {
	fmt.Fprint(a.env.Stderr, text)
	typed := make(chan string, 1)
	// A read from a terminal cannot be cancelled. If ctx ends first, this goroutine may run until the process exits.
	go func() {
		lines := bufio.NewScanner(a.env.Stdin)
		lines.Scan()
		typed <- strings.TrimSpace(lines.Text())
	}()
	select {
	case line := <-typed:
		return line, nil
	case <-ctx.Done():
		return "", ctx.Err()
	}
}
