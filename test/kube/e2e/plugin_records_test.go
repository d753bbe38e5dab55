//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	felixv1 "felix.dev/felix/api/v1alpha1"
)

// pluginStream creates a stream for one test.
func (b *broker) pluginStream(t *testing.T, name string) {
	t.Helper()
	stream := b.streamObject(name, felixv1.DurabilityQuorum)
	if err := kube.apply(suiteCtx, stream); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = kube.Delete(context.WithoutCancel(suiteCtx), stream) })
	eventually(t, time.Minute, "a stream of its own", func(ctx context.Context) error { return b.streamReady(ctx, name) })
}

// clientPods counts the pods that kubectl felix has created.
func (b *broker) clientPods(ctx context.Context) (running, all int, err error) {
	list, err := kube.kube.CoreV1().Pods(b.namespace).List(ctx, metav1.ListOptions{LabelSelector: "app.kubernetes.io/managed-by=kubectl-felix"})
	if err != nil {
		return 0, 0, err
	}
	for _, p := range list.Items {
		if p.Status.Phase == "Running" {
			running++
		}
	}
	return running, len(list.Items), nil
}

func (b *broker) noClientPod(t *testing.T) {
	t.Helper()
	eventually(t, time.Minute, "no pod of kubectl felix is left", func(ctx context.Context) error {
		_, n, err := b.clientPods(ctx)
		if err == nil && n > 0 {
			err = fmt.Errorf("%d pods", n)
		}
		return err
	})
}

// Tests publishing and subscribing with kubectl felix.
func TestPluginRecords(t *testing.T) {
	mustHave(t, os.Getenv("E2E_PLUGIN"), "E2E_PLUGIN")
	b := shared(t)
	const name = "plugin"
	b.pluginStream(t, name)
	began := time.Now()
	if out, errs, err := b.plugin("three\nfour\n", "pub", name, "--via=port-forward", "--account", "load"); err != nil || out != "" || !strings.Contains(errs, "published 2 records") {
		t.Fatalf("pub from standard input: %v\n%s%s", err, out, errs)
	}
	measured("kubectl felix pub, two records", time.Since(began))
	b.felix(t, []string{"pub", name, "five", "--via=pod", "--account", "load", "--", "--key", "k"})
	file := filepath.Join(t.TempDir(), "records")
	if err := os.WriteFile(file, []byte("six\nseven\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	b.felix(t, []string{"pub", "--file", file, "--wire", b.namespace + "/default/" + name, "--broker", b.name, "--account", "load"})
	for _, args := range [][]string{
		{"--count", "5", "--via=pod"}, {"--to-end", "--via=port-forward", "-o", "text", "--", "--shard", "0"}, {"--wire", b.namespace + "/default/" + name, "--broker", b.name, "--to-end"},
	} {
		args = append([]string{"sub", "--from", "earliest", "--account", "load"}, args...)
		if args[5] != "--wire" {
			args = append([]string{"sub", name}, args[1:]...)
		}
		if out := b.felix(t, args); !strings.HasSuffix(out, "three\nfour\nfive\nsix\nseven\n") {
			t.Errorf("%v: %q", args, out)
		}
	}
	if out := b.felix(t, []string{"sub", name, "--from", "2", "--count", "2", "-o", "raw", "--account", "load"}); !strings.Contains(out, "five") || strings.Contains(out, "four") {
		t.Errorf("sub --from 2 -o raw: %q", out)
	}
	var last struct {
		Offset  uint64
		Payload string
	}
	lines := strings.Split(strings.TrimSpace(b.felix(t, []string{"sub", name, "--from", "earliest", "--to-end", "-o", "json", "--account", "load"})), "\n")
	if err := json.Unmarshal([]byte(lines[len(lines)-1]), &last); err != nil || last.Payload != "seven" || last.Offset == 0 {
		t.Errorf("sub -o json: %v, %q", err, lines)
	}
	b.noClientPod(t)
}

// Publishing and subscribing use the ServiceAccount's permissions, not the user's.
func TestPluginRecordsRefused(t *testing.T) {
	mustHave(t, os.Getenv("E2E_PLUGIN"), "E2E_PLUGIN")
	b := shared(t)
	if err := b.grant(suiteCtx, "nobody"); err != nil {
		t.Fatal(err)
	}
	b.requireFailure(t, []string{"pub", b.stream, "x", "--account", "nobody"}, "forbidden", "publish")
	b.requireFailure(t, []string{"sub", b.stream, "--account", "nobody"}, "forbidden", "subscribe")
	b.requireFailure(t, []string{"pub", b.stream, "x", "--account", "unheard-of"}, `serviceaccount "unheard-of" not found`)
	b.requireFailure(t, []string{"sub", "unheard-of"}, "there is no FelixStream unheard-of in namespace "+b.namespace)
	b.requireFailure(t, []string{"sub", "--wire", "a/b/c"}, "--wire and --broker must be used together")
	b.noClientPod(t)
}

// A command's pod is deleted however the command is interrupted.
func TestPluginRecordsInterrupted(t *testing.T) {
	long(t)
	mustHave(t, os.Getenv("E2E_PLUGIN"), "E2E_PLUGIN")
	b := shared(t)
	const name = "plugin-interrupted"
	b.pluginStream(t, name)
	b.felix(t, []string{"pub", name, "one", "two", "--account", "load"})
	// The tests may run with SIGHUP ignored (nohup), which commands would inherit.
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)
	for _, how := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP} {
		r := b.start(t, nil, []string{"sub", "--via=pod", name, "--from", "earliest", "--account", "load"}, "one\ntwo\n")
		if err := r.stop(t, how); err != nil || r.errs.Len() > 0 {
			t.Errorf("sub, %s: %v, %s", how, err, &r.errs)
		}
		b.noClientPod(t)
	}
	// Interrupt the command before its pod is running.
	r := b.start(t, nil, []string{"sub", "--via=pod", name, "--account", "load"})
	eventually(t, time.Minute, "a pod", func(ctx context.Context) error {
		_, n, err := b.clientPods(ctx)
		if err == nil && n == 0 {
			err = fmt.Errorf("none yet")
		}
		return err
	})
	_ = r.stop(t, syscall.SIGINT)
	b.noClientPod(t)

	// Close the output pipe early, as `| head -1` does.
	read, write, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	r = &running{cmd: b.pluginCommand(suiteCtx, "sub", "--via=pod", name, "--from", "earliest", "--account", "load")}
	r.cmd.Stdout, r.cmd.Stderr = write, &r.errs
	if err := r.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	_ = write.Close()
	if _, err := io.ReadFull(read, make([]byte, 4)); err != nil {
		t.Fatal(err)
	}
	_ = read.Close()
	b.felix(t, []string{"pub", name, "three", "--account", "load"}) // the next write detects the closed pipe
	if err := r.wait(t); err != nil || r.errs.Len() > 0 {
		t.Errorf("sub without a reader: %v, %s", err, &r.errs)
	}
	b.noClientPod(t)

	// Interrupt an interactive publish.
	stdin, typed, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer stdin.Close()
	defer typed.Close()
	p := b.start(t, stdin, []string{"pub", "--via=pod", name, "--account", "load"})
	eventually(t, time.Minute, "a pod that waits for records", func(ctx context.Context) error {
		n, _, err := b.clientPods(ctx)
		if err == nil && n == 0 {
			err = fmt.Errorf("none runs")
		}
		return err
	})
	if err := p.stop(t, syscall.SIGINT); err == nil || !strings.Contains(p.errs.String(), "interrupted") {
		t.Errorf("pub, interrupted: %v, %s", err, &p.errs)
	}
	b.noClientPod(t)
}
