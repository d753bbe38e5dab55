package kubectl

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/base/sleep"
	"felix.dev/felix/internal/cli/kubectl/kube"
	"felix.dev/felix/internal/cli/kubectl/show"
)

const (
	// sampleTimeout limits reading one broker's metrics. A broker that exceeds it is reported as a Gap.
	sampleTimeout        = 10 * time.Second
	maxConcurrentQueries = 8
)

func (a *app) topCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "top [NAME]", Short: "Show live throughput and slow subscribers",
		Long: `Show throughput by broker and by stream, and the subscribers with the highest lag. On a terminal,
the display refreshes every --interval until you press q or Ctrl-C. With --once, the command takes
two samples, --interval apart, and prints one snapshot.

Rates come from the brokers' metrics endpoint. Listing slow subscribers requires admin API access.`,
		Example: "  kubectl felix top\n  kubectl felix top felix --once -o json",
		Args:    argCount(0, 1),
	}
	output := outputFlag(cmd, "json", "yaml")
	once := cmd.Flags().Bool("once", false, "print one snapshot and exit")
	interval := cmd.Flags().Duration("interval", 2*time.Second, "sampling and refresh interval")
	limit := cmd.Flags().Int("slow", 10, "maximum number of slow subscribers to show")
	a.registerBrokerCompletion(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *interval < 100*time.Millisecond || *limit < 0 {
			return usagef("--interval must be at least 100ms and --slow must not be negative")
		}
		ctx := cmd.Context()
		api, b, err := a.connectTo(ctx, args)
		if err != nil {
			return err
		}
		m := &sampler{app: a, api: api, broker: b, slowLimit: *limit, metrics: map[string]*kube.Metrics{}}
		defer m.close()
		if _, err := m.sample(ctx); err != nil {
			return err
		}
		if !*once && *output == "" && isTerminal(a.env.Stdout) {
			return a.runLiveView(ctx, m, *interval)
		}
		if sleep.For(ctx, *interval) != nil {
			return ctx.Err()
		}
		load, err := m.measureLoad(ctx)
		if err != nil {
			return err
		}
		if *output != "" {
			return a.printEncoded(*output, load)
		}
		show.Top(a.env.Stdout, load)
		return nil
	}
	return cmd
}

// sampler repeatedly samples the brokers' metrics for the top command.
type sampler struct {
	app       *app
	api       *kube.API
	broker    *v1alpha1.FelixBroker
	slowLimit int
	clients   *adminClients // admin API clients; nil until first needed

	metrics     map[string]*kube.Metrics
	lastSamples map[string]show.Sample
}

func (m *sampler) close() {
	for _, c := range m.metrics {
		c.Close()
	}
	if m.clients != nil {
		m.clients.close()
	}
}

// listPods returns the pods to sample, and a Gap for each unready pod. It is called for each sample, because the pods
// can change.
func (m *sampler) listPods(ctx context.Context) (names []string, gaps []show.Gap, err error) {
	pods, err := m.api.Pods(ctx, m.broker.Name)
	if err != nil {
		if len(m.broker.Status.Brokers) == 0 {
			return nil, nil, err
		}
		gaps = append(gaps, gapOf("pods", err))
	}
	var states []string
	for i := range pods {
		if state := show.PodProblem(&pods[i]); state != "" {
			gaps = append(gaps, show.Gap{Item: pods[i].Name, Reason: state})
			states = append(states, pods[i].Name+": "+state)
		}
	}
	if names = runningPods(m.broker, pods); len(names) == 0 {
		if len(states) == 0 {
			states = []string{"no pods found"}
		}
		return nil, nil, fmt.Errorf("%w: %s", errNoPods, strings.Join(states, "; "))
	}
	slices.Sort(names)
	return names, gaps, nil
}

// sample reads the metrics of each broker into m.lastSamples.
func (m *sampler) sample(ctx context.Context) (gaps []show.Gap, err error) {
	pods, gaps, err := m.listPods(ctx)
	if err != nil {
		return nil, err
	}
	samples, failed := make([]show.Sample, len(pods)), make([]error, len(pods))
	var group errgroup.Group
	group.SetLimit(maxConcurrentQueries)
	for i, pod := range pods {
		if m.metrics[pod] == nil {
			m.metrics[pod] = m.api.Metrics(pod)
		}
		from := m.metrics[pod]
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
			defer cancel()
			text, err := from.Read(ctx)
			samples[i], failed[i] = show.ReadSample(text, m.app.env.Now()), err
			return nil
		})
	}
	_ = group.Wait() // the goroutines never fail; their errors are reported below
	m.lastSamples = map[string]show.Sample{}
	for i, pod := range pods {
		if failed[i] != nil {
			gaps = append(gaps, gapOf("rates of "+pod, failed[i]))
			continue
		}
		m.lastSamples[pod] = samples[i]
	}
	return gaps, ctx.Err()
}

// measureLoad takes a new sample and returns the rates since the previous one.
func (m *sampler) measureLoad(ctx context.Context) (show.Load, error) {
	before := m.lastSamples
	gaps, err := m.sample(ctx)
	if err != nil {
		return show.Load{}, err
	}
	l := show.Loads(before, m.lastSamples)
	l.Gaps = gaps
	if m.slowLimit == 0 {
		return l, nil
	}
	if m.clients == nil {
		if m.clients, err = m.app.connectAdmin(ctx, m.api, m.broker, nil); err != nil {
			l.Gaps = append(l.Gaps, gapOf("slow subscribers", err))
			return l, nil
		}
	}
	var all []show.SlowSubscriber
	// Query only the brokers that returned metrics, because the others are probably unreachable.
	for _, r := range callAll(ctx, m.clients, slices.Sorted(maps.Keys(m.lastSamples)), m.slowSubscriptions) {
		if r.err != nil {
			l.Gaps = append(l.Gaps, gapOf("slow subscribers of "+r.pod, r.err))
		}
		for _, s := range r.value {
			all = append(all, show.SlowSubscriber{Pod: r.pod, Subscription: s})
		}
	}
	l.Slow = show.Slowest(all, m.slowLimit)
	return l, ctx.Err()
}

func (m *sampler) slowSubscriptions(ctx context.Context, c *admin.Client) ([]admin.Subscription, error) {
	list, err := c.Subscriptions(ctx, admin.SubscriptionQuery{Sort: admin.SortLag, Limit: m.slowLimit})
	return list.Subscriptions, err
}
