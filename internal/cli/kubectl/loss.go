package kubectl

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"felix.dev/felix/internal/cli/kubectl/decide"
	"felix.dev/felix/internal/cli/kubectl/kube"
)

// confirmLoss lists the data that will be lost, and returns an error unless the user enters the confirmation phrase. It
// prompts for the phrase only if the last argument, the value of --confirm, is empty.
func (a *app) confirmLoss(ctx context.Context, l decide.Loss, given string) error {
	if len(l.Alternatives) > 0 {
		fmt.Fprintln(a.env.Stderr, "Consider these first:")
	}
	for _, alternative := range l.Alternatives {
		fmt.Fprintln(a.env.Stderr, "  - "+alternative)
	}
	fmt.Fprintln(a.env.Stderr, "This cannot be undone. The following will be permanently lost:")
	for _, loss := range l.Losses {
		fmt.Fprintln(a.env.Stderr, "  - "+loss)
	}
	typed := given
	if typed == "" {
		fmt.Fprintf(a.env.Stderr, "To confirm, type: %s\n> ", l.Phrase)
		var err error
		if typed, err = a.readLine(ctx); err != nil {
			return fmt.Errorf("read the confirmation: %w", err)
		}
	}
	if strings.TrimSpace(typed) != l.Phrase {
		return fmt.Errorf("not confirmed, nothing was changed: the confirmation phrase is %q", l.Phrase)
	}
	return nil
}

// readLine reads a line of standard input. A terminal read cannot be interrupted, so after cancellation the reading
// goroutine remains until the process exits.
func (a *app) readLine(ctx context.Context) (string, error) {
	type result struct {
		text string
		err  error
	}
	read := make(chan result, 1)
	go func() {
		text, err := bufio.NewReader(a.env.Stdin).ReadString('\n')
		if errors.Is(err, io.EOF) {
			err = nil
		}
		read <- result{text, err}
	}()
	select {
	case r := <-read:
		return r.text, r.err
	case <-ctx.Done():
		fmt.Fprintln(a.env.Stderr)
		return "", ctx.Err()
	}
}

func (a *app) discardVolume(ctx context.Context, api *kube.API, s *decide.Snapshot, o *recoverOptions) error {
	g, err := decide.PlanGiveUp(s, o.giveUp)
	if err != nil {
		return err
	}
	if err := a.confirmLoss(ctx, g.Loss, o.confirm); err != nil {
		return err
	}
	// Delete the PVC before the pod, so that the replacement pod cannot mount the old volume.
	if g.ClaimUID != "" {
		if err := api.DeleteClaim(ctx, g.Claim, g.ClaimUID); err != nil {
			return err
		}
	}
	if g.PodUID != "" {
		if err := api.DeletePod(ctx, g.Pod, g.PodUID); err != nil {
			return err
		}
	}
	if g.TerminatingOn != "" {
		fmt.Fprintf(a.env.Stderr, "pod %[1]s was already terminating on node %[2]s; if that node is permanently lost, run 'kubectl delete pod %[1]s -n %[3]s --force'\n",
			g.Pod, g.TerminatingOn, s.Broker.Namespace)
	}
	fmt.Fprintf(a.env.Stdout, "deleted PVC %s and pod %s; the broker will rejoin with an empty volume and copy replicated data from its peers\n", g.Claim, g.Pod)
	return nil
}
