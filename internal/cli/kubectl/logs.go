package kubectl

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"felix.dev/felix/controllers/desired"
	"felix.dev/felix/internal/cli/kubectl/kube"
	"felix.dev/felix/internal/cli/kubectl/show"
)

func (a *app) logsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "logs [NAME]", Short: "Print the logs of all brokers",
		Long: `Print the logs of all brokers of a FelixBroker, or of the pods given by --pod. With more than one
pod, each line is prefixed with the pod name. --follow does not pick up pods created later.`,
		Example: "  kubectl felix logs --since 10m\n  kubectl felix logs felix --pod felix-1 --previous\n  kubectl felix logs -f",
		Args:    argCount(0, 1),
	}
	f := cmd.Flags()
	only := f.StringSlice("pod", nil, "print only the logs of these pods")
	follow := f.BoolP("follow", "f", false, "stream new log lines")
	previous := f.Bool("previous", false, "print the logs of the previous container instance")
	since := f.Duration("since", 0, "print only lines newer than this duration, such as 10m")
	tail := f.Int64("tail", -1, "number of recent lines per pod; -1 prints all")
	a.registerBrokerCompletion(cmd)
	a.registerFlagCompletion(cmd, "pod", a.podNames)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		api, err := a.connect()
		if err != nil {
			return err
		}
		names := *only
		if len(names) == 0 {
			b, err := selectBroker(cmd.Context(), api, args)
			if err != nil {
				return err
			}
			pods, err := api.Pods(cmd.Context(), b.Name)
			if err != nil {
				return err
			}
			for i := range pods {
				names = append(names, pods[i].Name)
				if state := show.PodProblem(&pods[i]); state != "" {
					fmt.Fprintf(a.env.Stderr, "%s: %s\n", pods[i].Name, state)
				}
			}
			if len(names) == 0 {
				fmt.Fprintln(a.env.Stderr, "no broker pods found")
			}
		}
		o := corev1.PodLogOptions{Container: desired.Container, Follow: *follow, Previous: *previous}
		if *since > 0 {
			seconds := int64(max(1, *since/time.Second))
			o.SinceSeconds = &seconds
		}
		if *tail >= 0 {
			o.TailLines = tail
		}
		if err = a.printLogs(cmd.Context(), api, names, o); cmd.Context().Err() != nil {
			err = nil // Ctrl-C is the usual way to end --follow
		}
		return err
	}
	return cmd
}

// printLogs prints the pods' logs in sequence, or concurrently when following. An error in one does not stop the rest.
func (a *app) printLogs(ctx context.Context, api *kube.API, names []string, o corev1.PodLogOptions) error {
	var group errgroup.Group
	if !o.Follow {
		group.SetLimit(1)
	}
	out := &lineWriter{w: a.env.Stdout}
	var mu sync.Mutex
	var failed []error
	for _, name := range names {
		prefix := ""
		if len(names) > 1 {
			prefix = name + " "
		}
		group.Go(func() error {
			n, err := copyLog(ctx, api, name, prefix, o, out)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failed = append(failed, err)
				return nil
			}
			switch {
			case ctx.Err() != nil:
			case o.Follow:
				fmt.Fprintf(a.env.Stderr, "%s: log stream ended: the container exited or the connection was lost\n", name)
			case n == 0: // an unscheduled pod has an empty log
				fmt.Fprintf(a.env.Stderr, "%s: no log lines found\n", name)
			}
			return nil
		})
	}
	_ = group.Wait() // the goroutines never fail; they add their errors to the failed slice
	return errors.Join(failed...)
}

func copyLog(ctx context.Context, api *kube.API, pod, prefix string, o corev1.PodLogOptions, out *lineWriter) (n int, err error) {
	log, err := api.Logs(ctx, pod, o)
	if err != nil {
		return 0, err
	}
	defer log.Close()
	s := bufio.NewScanner(log)
	s.Buffer(nil, 1<<20)
	for s.Scan() {
		out.print(prefix, s.Text())
		n++
	}
	if err := s.Err(); err != nil && ctx.Err() == nil {
		return n, fmt.Errorf("read the log of pod %s: %w", pod, err)
	}
	return n, nil
}

type lineWriter struct {
	mu sync.Mutex // guards w
	w  io.Writer
}

func (l *lineWriter) print(prefix, line string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	fmt.Fprintf(l.w, "%s%s\n", prefix, line)
}
