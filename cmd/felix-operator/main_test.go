package main

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"

	"go.uber.org/goleak"
	"k8s.io/client-go/rest"

	"felix.dev/felix/internal/base/buildinfo"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m, goleak.IgnoreCurrent()) }

func TestRun(t *testing.T) {
	nowhere := func() (*rest.Config, error) { return nil, errors.New("no cluster is named") }
	for _, c := range []struct {
		name           string
		args           []string
		status         int
		stdout, stderr string
	}{
		{name: "help", args: []string{"--help"}, stdout: "--leader-elect"},
		{name: "version", args: []string{"--version"}, stdout: buildinfo.Version(version)},
		{name: "misuse", args: []string{"--nope"}, status: exitUsage, stderr: "unknown flag: --nope"},
		{name: "no cluster", status: exitFailure, stderr: `"error":"no cluster is named"`},
		{name: "text", args: []string{"--log-format=text"}, status: exitFailure, stderr: `error="no cluster is named"`},
		{name: "quiet", args: []string{"--log-level=error"}, status: exitFailure, stderr: `"msg":"stopped"`},
	} {
		t.Run(c.name, func(t *testing.T) {
			var stdout, stderr bytes.Buffer
			if got := run(t.Context(), c.args, &stdout, &stderr, nowhere); got != c.status {
				t.Errorf("exit status %d, want %d", got, c.status)
			}
			if !strings.Contains(stdout.String(), c.stdout) || c.stdout == "" && stdout.Len() > 0 {
				t.Errorf("stdout %q, want %q", stdout.String(), c.stdout)
			}
			if !strings.Contains(stderr.String(), c.stderr) || c.stderr == "" && stderr.Len() > 0 {
				t.Errorf("stderr %q, want %q", stderr.String(), c.stderr)
			}
		})
	}
}

func TestReadiness(t *testing.T) {
	r := &readiness{}
	if err := r.Check(nil); !errors.Is(err, errNotReady) {
		t.Errorf("before it starts: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := r.Start(ctx); err != nil {
		t.Fatal(err)
	}
	if err := r.Check(nil); !errors.Is(err, errNotReady) {
		t.Errorf("after it has stopped: %v", err)
	}
	if r.NeedLeaderElection() {
		t.Error("a process without the lease would never be ready")
	}
}
