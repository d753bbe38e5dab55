package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"sigs.k8s.io/yaml"
)

// The operator accepts the arguments in config/manager and listens on the ports that the Deployment uses.
func TestDeployment(t *testing.T) {
	var deployment appsv1.Deployment
	readConfig(t, "manager/deployment.yaml", func(text string) error { return yaml.UnmarshalStrict([]byte(text), &deployment) })
	container := deployment.Spec.Template.Spec.Containers[0]
	o, err := parseOptions(container.Args)
	if err != nil {
		t.Fatal(err)
	}
	if !o.leaderElect {
		t.Error("a rolling update of the operator has two of them at work")
	}
	ports := map[string]string{}
	for _, port := range container.Ports {
		ports[port.Name] = fmt.Sprintf(":%d", port.ContainerPort)
	}
	if ports["metrics"] != o.metricsAddr || ports["health"] != o.healthAddr {
		t.Errorf("ports %v, and the process listens on %s and %s", ports, o.metricsAddr, o.healthAddr)
	}
	if grace := *deployment.Spec.Template.Spec.TerminationGracePeriodSeconds; float64(grace) <= o.shutdownTimeout.Seconds() {
		t.Errorf("killed after %d s, and it may take %v to stop", grace, o.shutdownTimeout)
	}
}

// No role has a wildcard. The brokers' role allows only two kinds of review, and is the only role that the operator can
// bind.
func TestRoles(t *testing.T) {
	roles := map[string]rbacv1.ClusterRole{}
	readConfig(t, "rbac/role.yaml", func(text string) error {
		var role rbacv1.ClusterRole
		if err := yaml.UnmarshalStrict([]byte(text), &role); err != nil {
			return err
		}
		roles[role.Name] = role
		return nil
	})
	for name, role := range roles {
		for _, rule := range role.Rules {
			for _, word := range slices.Concat(rule.Verbs, rule.APIGroups, rule.Resources, rule.ResourceNames) {
				if strings.Contains(word, "*") {
					t.Errorf("%s: %q in %v", name, word, rule)
				}
			}
			for verb, only := range map[string]string{"bind": "felix-broker", "escalate": "", "impersonate": ""} {
				if slices.Contains(rule.Verbs, verb) && !slices.Equal(rule.ResourceNames, []string{only}) {
					t.Errorf("%s may %s %v", name, verb, rule.ResourceNames)
				}
			}
			if slices.Contains(rule.Resources, "pods/exec") {
				t.Errorf("%s may enter pods", name)
			}
			if name == "felix-broker" && !slices.Equal(rule.Verbs, []string{"create"}) {
				t.Errorf("brokers may %v %v", rule.Verbs, rule.Resources)
			}
		}
	}
	for _, name := range []string{"felix-broker", "felix-operator", "felix-operator-cluster", "felix-operator-lease"} {
		if len(roles[name].Rules) == 0 {
			t.Errorf("%s has no rules", name)
		}
	}
}

// Deleting a namespace removes its RoleBindings before the objects that have the operator's finalizer.
func TestClusterRoleCoversNamespaceDeletion(t *testing.T) {
	missing := map[string]bool{"felixbrokers patch": true, "felixstreams patch": true, "namespaces get": true, "clusterrolebindings delete": true}
	readConfig(t, "rbac/role.yaml", func(text string) error {
		var role rbacv1.ClusterRole
		if err := yaml.UnmarshalStrict([]byte(text), &role); err != nil || role.Name != "felix-operator-cluster" {
			return err
		}
		for _, rule := range role.Rules {
			for _, resource := range rule.Resources {
				for _, verb := range rule.Verbs {
					delete(missing, resource+" "+verb)
				}
			}
		}
		return nil
	})
	if len(missing) > 0 {
		t.Errorf("it may not everywhere: %v", missing)
	}
}

// readConfig calls each for every document in a file under config/.
func readConfig(t *testing.T, name string, each func(text string) error) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../../config", name))
	if err != nil {
		t.Fatal(err)
	}
	for document := range strings.SplitSeq(strings.TrimPrefix(string(text), "---\n"), "\n---\n") {
		if err := each(document); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
	}
}
