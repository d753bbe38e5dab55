package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"
)

// result is the stored record of one run of one command.
type result struct {
	Round   int             `json:"round"`
	Fresh   bool            `json:"fresh,omitempty"` // whether this run supersedes the group's earlier runs
	Group   string          `json:"group"`
	Command string          `json:"command"`
	Line    string          `json:"line"` // the command line that was run
	Started time.Time       `json:"started_at"`
	Seconds float64         `json:"seconds"`
	Load    string          `json:"loadavg,omitempty"` // the host's load average before the run
	Error   string          `json:"error,omitempty"`
	Metrics metrics         `json:"metrics,omitempty"`
	Output  string          `json:"output,omitempty"`
	Report  json.RawMessage `json:"report,omitempty"`
}

type runner struct {
	paths         map[tool]string // executable of each tool; the commands of a tool without a path are skipped
	timeout       time.Duration
	raw           io.Writer // receives a JSON line for each run
	log           io.Writer
	earlierRounds map[string]int // rounds of each group that earlier invocations stored; new rounds continue the numbering
}

func (r *runner) runnableCommands(g group) []command {
	var cs []command
	for _, c := range g.commands {
		if r.paths[c.tool] != "" {
			cs = append(cs, c)
		}
	}
	return cs
}

// runRounds runs every group n times. The order within a group reverses between rounds.
func (r *runner) runRounds(ctx context.Context, groups []group, n int) ([]result, error) {
	var all []result
	for round := range n {
		for _, g := range groups {
			number := r.earlierRounds[g.name] + round
			if g.firstRoundOnly && number > 0 {
				continue
			}
			for i, c := range inRoundOrder(number, r.runnableCommands(g)...) {
				res := r.run(ctx, c)
				res.Round, res.Group, res.Fresh = number, g.name, number == 0 && i == 0
				if err := ctx.Err(); err != nil {
					return all, err
				}
				fmt.Fprintf(r.log, "%d/%d %s: %s %.1f s %s\n", round+1, n, g.name, c.name, res.Seconds, res.Error)
				if err := json.NewEncoder(r.raw).Encode(res); err != nil {
					return all, err
				}
				all = append(all, res)
			}
		}
	}
	return all, nil
}

// run executes c once and parses its output. A failure is stored in the result's Error field.
func (r *runner) run(ctx context.Context, c command) result {
	argv := append([]string{r.paths[c.tool]}, c.args...)
	if c.maxFiles > 0 {
		argv = append([]string{"sh", "-c", `ulimit -n "$0" && exec "$@"`, strconv.Itoa(c.maxFiles)}, argv...)
	}
	var env []string
	if c.singleProc {
		env = []string{"GOMAXPROCS=1"}
	}
	var errOut bytes.Buffer
	res := result{
		Command: c.name, Line: string(c.tool) + " " + strings.Join(c.args, " "),
		Started: time.Now().UTC(), Load: loadavg(),
	}
	out, _, err := execute(ctx, r.timeout, argv, env, &errOut)
	res.Seconds = time.Since(res.Started).Seconds()
	var perr error
	if c.tool == felix {
		res.Metrics, res.Report, perr = parseReport(out)
	} else {
		res.Metrics, perr = parseLine(out)
		res.Output = strings.TrimSpace(string(out))
	}
	switch {
	case err != nil:
		res.Error = fmt.Sprintf("%v: %s", err, lastLine(errOut.String()))
	case perr != nil:
		res.Error = perr.Error()
	case c.derive != nil:
		c.derive(res.Metrics)
	}
	return res
}

func lastLine(s string) string {
	lines := strings.Split(strings.TrimSpace(s), "\n")
	return lines[len(lines)-1]
}

func loadavg() string {
	b, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return ""
	}
	return strings.Join(strings.Fields(string(b))[:3], " ")
}
