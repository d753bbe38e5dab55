//go:build chart

package chart

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/client-go/rest"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/envtest"
)

// testEnv is shared by all tests. It has an API server without nodes or Felix CRDs, and helm's configuration for it.
var testEnv struct {
	config     *rest.Config
	kubeconfig string
	home       string // helm's home directory
}

func TestMain(m *testing.M) {
	ctrl.SetLogger(logr.Discard())
	code, err := run(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, "test/kube/chart:", err)
		code = 1
	}
	os.Exit(code)
}

func run(m *testing.M) (int, error) {
	for _, name := range []string{"HELM", "FELIX_OPERATOR"} {
		if _, err := os.Stat(os.Getenv(name)); err != nil {
			return 0, fmt.Errorf("%s=%q is no program: run `make test-chart`", name, os.Getenv(name))
		}
	}
	assets := os.Getenv("KUBEBUILDER_ASSETS")
	for _, program := range []string{"etcd", "kube-apiserver"} {
		if _, err := os.Stat(filepath.Join(assets, program)); assets == "" || err != nil {
			return 0, fmt.Errorf("KUBEBUILDER_ASSETS=%q has no %s: run `make test-chart`", assets, program)
		}
	}
	home, err := os.MkdirTemp("", "felix-chart-")
	if err != nil {
		return 0, err
	}
	defer func() { _ = os.RemoveAll(home) }()
	env := &envtest.Environment{
		BinaryAssetsDirectory:    assets,
		CRDDirectoryPaths:        []string{"testdata/monitoring.yaml"},
		ErrorIfCRDPathMissing:    true,
		CRDInstallOptions:        envtest.CRDInstallOptions{MaxTime: time.Minute},
		ControlPlaneStartTimeout: time.Minute,
		ControlPlaneStopTimeout:  time.Minute,
	}
	env.ControlPlane.GetAPIServer().Configure().Append("enable-admission-plugins", "OwnerReferencesPermissionEnforcement") // as OpenShift does
	if testEnv.config, err = env.Start(); err != nil {
		return 0, err
	}
	testEnv.config.QPS, testEnv.config.Burst = -1, -1
	testEnv.home, testEnv.kubeconfig = home, filepath.Join(home, "kubeconfig")
	if err := os.WriteFile(testEnv.kubeconfig, env.KubeConfig, 0o600); err != nil {
		return 0, errors.Join(err, env.Stop())
	}
	code := m.Run()
	return code, env.Stop()
}

// program runs a program against the test API server, isolated from the user's configuration, and returns its output.
func program(ctx context.Context, stdin, name string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env = []string{"HOME=" + testEnv.home, "KUBECONFIG=" + testEnv.kubeconfig}
	for _, inherited := range []string{"PATH", "GOGC", "GOMAXPROCS"} {
		cmd.Env = append(cmd.Env, inherited+"="+os.Getenv(inherited))
	}
	var out, problems bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(stdin), &out, &problems
	if err := cmd.Run(); err != nil {
		return out.String(), fmt.Errorf("%s %s: %w\n%s", filepath.Base(name), strings.Join(args, " "), err, problems.String())
	}
	return out.String(), nil
}

// helm runs helm with values, which may be empty.
func helm(t *testing.T, values string, args ...string) (string, error) {
	t.Helper()
	if values != "" {
		args = append(args, "--values", "-")
	}
	return program(t.Context(), values, os.Getenv("HELM"), args...)
}

// must runs helm and fails the test on an error.
func must(t *testing.T, values string, args ...string) string {
	t.Helper()
	out, err := helm(t, values, args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// objects parses helm's rendered output.
func objects(t *testing.T, text string) []unstructured.Unstructured {
	t.Helper()
	var all []unstructured.Unstructured
	decoder := yaml.NewYAMLOrJSONDecoder(strings.NewReader(text), 4096)
	for {
		var u unstructured.Unstructured
		err := decoder.Decode(&u.Object)
		if errors.Is(err, io.EOF) {
			return all
		}
		if err != nil {
			t.Fatalf("%v in\n%s", err, text)
		}
		if len(u.Object) > 0 {
			all = append(all, u)
		}
	}
}
