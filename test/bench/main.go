package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"regexp"
	"runtime"
	"strings"
	"time"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	f := flag.NewFlagSet("bench", flag.ContinueOnError)
	f.SetOutput(stderr)
	var s settings
	n := f.Int("n", 5, "number of rounds")
	f.DurationVar(&s.duration, "duration", time.Second, "publishing time of a run")
	f.StringVar(&s.dir, "dir", "", "data directory for Felix and the reference programs (default: the temporary directory)")
	f.IntVar(&s.idle, "idle", 10000, "number of subscriptions in the idle case, and of connections in the largest transports case")
	f.IntVar(&s.many, "many", 1000, "number of subscriptions in the case where 10% stall, and of connections in the paced transports case")
	f.IntVar(&s.streams, "streams", 10000, "number of streams in the many-streams cases, which are compared with a tenth as many")
	only := f.String("only", "", "run only groups whose name matches this regular expression")
	list := f.Bool("list", false, "print the commands without running them")
	product := f.String("felix", "bin/felix", "path of the felix binary")
	limit := f.String("quiclimit", os.Getenv("QUICLIMIT"), "reference program (also QUICLIMIT); if empty, its comparisons are skipped")
	peer := f.String("natsbench", os.Getenv("NATSBENCH"), "reference program (also NATSBENCH); if empty, its comparisons are skipped")
	fanout := f.String("natsfanout", "", "path of the natsfanout binary; if empty, its comparisons are skipped")
	svg := f.String("svg", "", "write a plot of the ratios to this file")
	rawName := f.String("raw", "", "write a JSON line for each run to this file")
	timeout := f.Duration("timeout", 15*time.Minute, "time limit for one run")
	strict := f.Bool("strict", false, "fail if a Felix run fails or a result is outside its threshold")
	if err := f.Parse(args); err != nil {
		return err
	}
	filter, err := regexp.Compile(*only)
	if err != nil {
		return err
	}
	p := newPlan(s).only(filter)
	if *list {
		p.print(stdout)
		return nil
	}
	raw := io.Discard
	if *rawName != "" {
		file, err := os.Create(*rawName)
		if err != nil {
			return err
		}
		defer func() { _ = file.Close() }() // every line was written, or the run has failed
		raw = file
	}
	r := &runner{
		paths:   map[tool]string{felix: *product, quiclimit: *limit, natsbench: *peer, natsfanout: *fanout},
		timeout: *timeout, raw: raw, log: stderr,
	}
	results, err := r.rounds(ctx, p.groups, *n)
	if len(results) == 0 {
		return errors.Join(err, errors.New("nothing was run"))
	}
	var rows []row
	for _, c := range p.cells {
		rows = append(rows, judge(c, results))
	}
	writeTable(stdout, header{
		date: time.Now().Format(time.DateOnly), version: versionOf(results), machine: machine(ctx),
		rounds: *n, duration: s.duration.String(),
	}, rows)
	if *svg != "" {
		err = errors.Join(err, os.WriteFile(*svg, plot(rows), 0o644))
	}
	if err == nil && *strict {
		err = checkThresholds(rows)
	}
	return err
}

// only keeps the groups that match, and their cells.
func (p *plan) only(filter *regexp.Regexp) *plan {
	out := &plan{}
	for _, g := range p.groups {
		if filter.MatchString(g.name) {
			out.groups = append(out.groups, g)
		}
	}
	for _, c := range p.cells {
		if filter.MatchString(c.group) {
			out.cells = append(out.cells, c)
		}
	}
	return out
}

func (p *plan) print(w io.Writer) {
	for _, g := range p.groups {
		fmt.Fprintln(w, g.name)
		for _, c := range g.commands {
			fmt.Fprintf(w, "\t%s: %s %s\n", c.name, c.tool, strings.Join(c.args, " "))
		}
	}
}

var reportVersion = regexp.MustCompile(`"version":"([^"]*)"`)

func versionOf(results []result) string {
	for _, r := range results {
		if m := reportVersion.FindSubmatch(r.Report); m != nil {
			return string(m[1])
		}
	}
	return "unknown"
}

// machine describes where the runs were made.
func machine(ctx context.Context) string {
	s := fmt.Sprintf("%d CPUs, %s/%s, %s", runtime.NumCPU(), runtime.GOOS, runtime.GOARCH, runtime.Version())
	if model := cpuModel(); model != "" {
		s = model + ", " + s
	}
	if out, err := exec.CommandContext(ctx, "uname", "-r").Output(); err == nil {
		s += ", kernel " + strings.TrimSpace(string(out))
	}
	return s
}

// cpuModel is empty where /proc does not say.
func cpuModel() string {
	b, err := os.ReadFile("/proc/cpuinfo")
	if err != nil {
		return ""
	}
	for line := range strings.Lines(string(b)) {
		if name, value, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(name) == "model name" {
			return strings.TrimSpace(value)
		}
	}
	return ""
}
