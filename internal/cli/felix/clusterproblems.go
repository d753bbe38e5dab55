package felix

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/cli/clusterops"
	"felix.dev/felix/internal/rules/problem"
	"felix.dev/felix/internal/text/term"
)

// checkStandalone implements 'cluster status --check' for a standalone broker.
func (a *app) checkStandalone(ctx context.Context, q adminClient, output string) error {
	list, err := q.Problems(ctx)
	if errors.Is(err, &admin.Error{Code: admin.CodeNotFound}) {
		return errors.New("list problems: a standalone broker needs release 0.6.0 or later for that; read the messages of its /readyz instead")
	}
	if err != nil {
		return fmt.Errorf("list problems: %w", err)
	}
	if output == "table" {
		err = clusterops.PrintProblems(a.env.Stdout, list, term.NewStyle(a.env.Stdout, a.env.Sources.Getenv))
	} else {
		err = printAs(a.env.Stdout, output, list, nil)
	}
	if err != nil {
		return err
	}
	return failOnProblems(list)
}

// clusterProblems returns the problems in a status. A broker lists a missing catalog only after a delay, but its status
// says nothing about the cluster meanwhile, and must not pass as healthy.
func clusterProblems(st *admin.ClusterStatus) admin.ProblemList {
	list := st.ListProblems(problem.Hosts, time.Now())
	lacksCatalog := len(st.Brokers) == 0 && st.Problem != ""
	if lacksCatalog && len(list.Problems) == 0 {
		// Facts.NoLeader stays unset, because only time tells a lost majority from an ordinary start.
		facts := &problem.Facts{Self: st.Asked}
		facts.EnsureRunning(st.Asked).Because = []string{st.Problem}
		list.Problems = problem.Find(facts).Snapshot().Problems
	}
	return list
}

// failOnProblems returns an error unless the list is empty.
func failOnProblems(list admin.ProblemList) error {
	switch n := len(list.Problems) + list.Omitted; n {
	case 0:
		return nil
	case 1:
		return errors.New("found 1 problem")
	default:
		return fmt.Errorf("found %d problems", n)
	}
}

// problemState returns the word for a running broker's own problems in the column STATE, or "" if none affects it.
func problemState(node string, problems []admin.Problem, style term.Style) string {
	state := ""
	for _, p := range problems {
		own := p.Object == problem.BrokerObject(node) || strings.HasPrefix(p.Object, problem.CertificateObject(node, ""))
		switch {
		case !own:
		case p.Severity == problem.Critical:
			return style.Bad("failing")
		case p.Reason == problem.BackgroundFailing || p.Reason == problem.ReplicaStuck:
			state = style.Warn("degraded")
		case p.Reason == problem.ClockWrong && state == "":
			state = style.Warn("clock")
		}
	}
	return state
}
