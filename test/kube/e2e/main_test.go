//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"sigs.k8s.io/controller-runtime/pkg/log"
)

// settings come from the environment variables that README.md describes.
type settings struct {
	image, nextImage string
	power            string // a command, run as POWER off NODE or POWER on NODE
	helm             string // path of helm
	artifacts        string
	short            bool
	keep             bool
}

var (
	env  settings
	kube *kubeCluster
	// suiteCtx is canceled when the tests are interrupted. Every wait uses it.
	suiteCtx context.Context
)

func TestMain(m *testing.M) { os.Exit(run(m)) }

func run(m *testing.M) int {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	suiteCtx = ctx
	log.SetLogger(logr.Discard())
	env = settings{
		image: os.Getenv("E2E_IMAGE"), nextImage: os.Getenv("E2E_IMAGE_NEXT"), power: os.Getenv("E2E_POWER"),
		helm:      os.Getenv("E2E_HELM"),
		artifacts: os.Getenv("E2E_ARTIFACTS"), short: os.Getenv("E2E_SHORT") != "", keep: os.Getenv("E2E_KEEP") != "",
	}
	if env.image == "" || os.Getenv("KUBECONFIG") == "" {
		fmt.Fprintln(os.Stderr, "the end-to-end tests need KUBECONFIG and E2E_IMAGE: test/kube/e2e/README.md says what they are; `make e2e` sets them")
		return 1
	}
	var err error
	if kube, err = connect(os.Getenv("KUBECONFIG")); err != nil {
		fmt.Fprintln(os.Stderr, "the cluster of KUBECONFIG:", err)
		return 1
	}
	began := time.Now()
	if err := installOperator(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "the operator cannot be installed:", err)
		kube.saveDiagnostics("install")
		return 1
	}
	measured("operator installed and available", time.Since(began))
	code := m.Run()
	if !env.keep {
		if err := deleteTestNamespaces(context.WithoutCancel(ctx)); err != nil {
			fmt.Fprintln(os.Stderr, "cleaning up:", err)
			code = 1
		}
	}
	fmt.Println("\ne2e: measured")
	for _, line := range measurements {
		fmt.Println("  " + line)
	}
	return code
}

var (
	measurements   []string
	measurementsMu sync.Mutex
)

// measured records a figure for the summary at the end of the run.
func measured(what string, value any) {
	if d, ok := value.(time.Duration); ok {
		value = d.Round(100 * time.Millisecond)
	}
	measurementsMu.Lock()
	defer measurementsMu.Unlock()
	measurements = append(measurements, fmt.Sprintf("%s: %v", what, value))
}

// long skips the test in a short run, as in CI. The operator's part of the behaviour needs a test in another suite.
func long(t *testing.T) {
	t.Helper()
	if env.short {
		t.Skip("not part of the short run (E2E_SHORT)")
	}
}

// mustHave skips a test whose setting is missing, or fails it in CI.
func mustHave(t *testing.T, value, name string) {
	t.Helper()
	switch {
	case value != "":
	case os.Getenv("CI") != "":
		t.Fatalf("%s is not set: in CI no test is left out", name)
	default:
		t.Skipf("%s is not set: test/kube/e2e/README.md", name)
	}
}

// title returns the test's name in a form usable as a file name.
func title(t *testing.T) string { return strings.ReplaceAll(t.Name(), "/", "-") }
