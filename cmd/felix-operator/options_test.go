package main

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/pflag"
)

func TestParse(t *testing.T) {
	standard := options{
		metricsAddr: ":8080", healthAddr: ":8081", logFormat: "json", logLevel: "info", workers: 8,
		pollInterval: 5 * time.Second, shutdownTimeout: 20 * time.Second,
	}
	with := func(change func(*options)) options {
		o := standard
		change(&o)
		return o
	}
	for _, c := range []struct {
		name string
		args []string
		want options
	}{
		{name: "nothing", want: standard},
		{name: "unit names", args: []string{"--poll-interval=5sec", "--workers=08"}, want: standard},
		{
			name: "PodMonitor labels", args: []string{"--pod-monitor-labels=release=kps", "--pod-monitor-labels=a.b/c="},
			want: with(func(o *options) { o.monitorLabels = map[string]string{"release": "kps", "a.b/c": ""} }),
		},
		{
			name: "namespaces", args: []string{"--namespaces=a,b", "--namespaces", "c"},
			want: with(func(o *options) { o.namespaces = []string{"a", "b", "c"} }),
		},
		{
			name: "one of several", args: []string{"--leader-elect", "--leader-elect-namespace=felix-system"},
			want: with(func(o *options) { o.leaderElect, o.leaseNamespace = true, "felix-system" }),
		},
		{
			name: "nothing served", args: []string{"--metrics-addr=0", "--health-addr=0", "--log-format=text", "--log-level=debug"},
			want: with(func(o *options) { o.metricsAddr, o.healthAddr, o.logFormat, o.logLevel = "0", "0", "text", "debug" }),
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, err := parseOptions(c.args)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(got, c.want, cmp.AllowUnexported(options{})); diff != "" {
				t.Errorf("(-got +want)\n%s", diff)
			}
		})
	}
}

func TestParseRefuses(t *testing.T) {
	for _, c := range []struct {
		name string
		args []string
		want []string
	}{
		{name: "an unknown flag", args: []string{"--nope"}, want: []string{"unknown flag"}},
		{name: "an argument", args: []string{"serve"}, want: []string{`unexpected argument "serve"`}},
		{
			name: "everything at once",
			args: []string{"--namespaces=A", "--log-format=xml", "--log-level=loud", "--workers=0", "--poll-interval=0", "--shutdown-timeout=-1s"},
			want: []string{"--namespaces", "--log-format", "--log-level", "--workers", "--poll-interval", "--shutdown-timeout"},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := parseOptions(c.args)
			if err == nil {
				t.Fatal("no error")
			}
			for _, want := range c.want {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("%q does not say %q", err, want)
				}
			}
		})
	}
	if _, err := parseOptions([]string{"--help"}); !errors.Is(err, pflag.ErrHelp) {
		t.Errorf("--help: %v", err)
	}
}
