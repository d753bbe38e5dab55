//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/tools/clientcmd"

	"felix.dev/felix/test/newcomer"
)

// newcomerNamespace is what the newcomer's kubectl is set to.
const newcomerNamespace = "felix-e2e-newcomer"

// TestNewcomer runs the Kubernetes quick start, which includes the README's commands, on a cluster without Felix.
// The only change is that E2E_IMAGE replaces the placeholder image.
func TestNewcomer(t *testing.T) {
	mustHave(t, env.helm, "E2E_HELM")
	mustHave(t, os.Getenv("E2E_PLUGIN"), "E2E_PLUGIN")
	const root = "../.."
	blocks, err := newcomer.Path(filepath.Join(root, newcomer.ClusterPage), newcomer.Cluster)
	if err != nil {
		t.Fatal(err)
	}
	for i := range blocks {
		blocks[i].Text = strings.ReplaceAll(blocks[i].Text, newcomer.Image, env.image)
	}
	emptyCluster(t)
	defer func() {
		if err := installOperator(begun); err != nil {
			t.Error("the operator of the other tests:", err)
		}
	}()
	if err := world.makeNamespace(begun, newcomerNamespace); err != nil {
		t.Fatal(err)
	}
	s := newcomer.Shell{Dir: root, Env: newcomersEnvironment(t)}
	ctx, cancel := context.WithTimeout(begun, 10*time.Minute)
	defer cancel()
	began := time.Now()
	printed, err := s.Run(ctx, blocks)
	if err != nil {
		world.keepEverything(title(t))
		t.Fatal(err)
	}
	measured("quick start, from install to uninstall", time.Since(began))

	// The expected output of each block.
	want := [][]string{
		{`STATUS: deployed`, `felixbroker.felix.dev/felix created`, `felixstream.felix.dev/orders created`, `felixbroker.felix.dev/felix condition met`, `felixstream.felix.dev/orders condition met`},
		{
			// It can be used before all three brokers have joined.
			`felixbroker.felix.dev/felix +True +[1-3] +3 `, `felixstream.felix.dev/orders +True +felix +Quorum +([0-9] +)?4 `,
			`FelixBroker ` + newcomerNamespace + `/felix: ready`, `[1-3] of 3 brokers ready`, `published 3 records`,
			`(?m)^one$`, `(?m)^two$`, `(?m)^three$`,
		},
		{`"orders" deleted`, `"felix" deleted`, `"data-felix-2" deleted`, `release "felix" uninstalled`, `"felix-system" deleted`},
	}
	if err := newcomer.Shown(blocks, printed, want); err != nil {
		t.Error(err)
	}
	left, err := world.kube.CoreV1().PersistentVolumeClaims(newcomerNamespace).List(begun, metav1.ListOptions{})
	if err != nil || len(left.Items) > 0 {
		t.Errorf("%d claims are left, %v", len(left.Items), err)
	}
	for _, object := range []string{"CustomResourceDefinition/felixbrokers.felix.dev", "ClusterRole/felix-broker", "ClusterRole/felix-operator", "Namespace/felix-system"} {
		if err := goneByName(begun, object); err != nil {
			t.Error(err)
		}
	}
}

// emptyCluster takes away what the other tests have made. Those that share a FelixBroker make another one afterwards.
func emptyCluster(t *testing.T) {
	t.Helper()
	if err := removeOurs(begun); err != nil {
		t.Fatal(err)
	}
	world.namespaces = nil
	sharedBroker.once, sharedBroker.b, sharedBroker.err = sync.Once{}, nil, nil
	ctx, cancel := context.WithTimeout(begun, 3*time.Minute)
	defer cancel()
	out, err := exec.CommandContext(ctx, "kubectl", "delete", "--ignore-not-found", "--wait", "-k", "../../config/default").CombinedOutput()
	if err != nil {
		t.Fatalf("config/default cannot be deleted: %v\n%s", err, out)
	}
}

// newcomersEnvironment has helm in its PATH, and a kubectl that is set to a namespace.
func newcomersEnvironment(t *testing.T) []string {
	t.Helper()
	config, err := clientcmd.LoadFromFile(os.Getenv("KUBECONFIG"))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range config.Contexts {
		c.Namespace = newcomerNamespace
	}
	home := t.TempDir()
	kubeconfig := filepath.Join(home, "kubeconfig")
	if err := clientcmd.WriteToFile(*config, kubeconfig); err != nil {
		t.Fatal(err)
	}
	// helm may be called anything where it is.
	if err := os.Symlink(env.helm, filepath.Join(home, "helm")); err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, e := range os.Environ() {
		if name, _, _ := strings.Cut(e, "="); name != "KUBECONFIG" && name != "PATH" && !strings.HasPrefix(name, "FELIX_") && !strings.HasPrefix(name, "MAKE") {
			all = append(all, e)
		}
	}
	return append(all, "KUBECONFIG="+kubeconfig, "PATH="+home+":"+os.Getenv("PATH"),
		"HELM_CACHE_HOME="+home, "HELM_CONFIG_HOME="+home, "HELM_DATA_HOME="+home)
}

// goneByName looks for an object that has no namespace.
func goneByName(ctx context.Context, object string) error {
	kind, name, _ := strings.Cut(object, "/")
	u := &unstructured.Unstructured{}
	u.SetKind(kind)
	u.SetAPIVersion(map[string]string{
		"CustomResourceDefinition": "apiextensions.k8s.io/v1", "ClusterRole": "rbac.authorization.k8s.io/v1", "Namespace": "v1",
	}[kind])
	if err := world.get(ctx, "", name, u); !apierrors.IsNotFound(err) {
		return fmt.Errorf("%s is left: %w", object, err)
	}
	return nil
}
