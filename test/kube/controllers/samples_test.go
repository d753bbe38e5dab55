//go:build controllers

package controllers

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"felix.dev/felix/api/v1alpha1"
)

const samples = "../../../config/samples"

// samplesApplied returns the sample files in the order in which `kubectl apply -k` applies them.
func samplesApplied(t *testing.T) []string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(samples, "kustomization.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	var kustomization struct{ Resources []string }
	if err := yaml.Unmarshal(text, &kustomization); err != nil {
		t.Fatal(err)
	}
	return kustomization.Resources
}

func TestEverySampleIsApplied(t *testing.T) {
	t.Parallel()
	entries, err := os.ReadDir(samples)
	if err != nil {
		t.Fatal(err)
	}
	var files []string
	for _, e := range entries {
		if e.Name() != "kustomization.yaml" && !e.IsDir() { // a directory has alternatives, or needs other controllers or namespaces
			files = append(files, e.Name())
		}
	}
	applied := samplesApplied(t)
	slices.Sort(applied)
	if !slices.Equal(files, applied) {
		t.Errorf("config/samples has %v, and its kustomization %v", files, applied)
	}
}

// Every sample passes strict validation on a real API server, is unchanged when applied again, and is fully reconciled.
func TestSamples(t *testing.T) {
	l := newTestEnv(t)
	strict := client.WithFieldValidation(l.client, metav1.FieldValidationStrict)
	ours := 0
	for range 2 {
		for _, file := range samplesApplied(t) {
			for _, u := range l.documents(file) {
				u.SetNamespace(l.namespace)
				if u.GetKind() == v1alpha1.BrokerKind {
					ours++
					l.brokers(&v1alpha1.FelixBroker{ObjectMeta: metav1.ObjectMeta{Namespace: l.namespace, Name: u.GetName()}}).Configure(3, 8, 3)
				}
				if err := strict.Apply(t.Context(), client.ApplyConfigurationFromUnstructured(u), client.FieldOwner("kubectl")); err != nil {
					t.Errorf("%s: %s %s: %v", file, u.GetKind(), u.GetName(), err)
				}
			}
		}
	}
	if ours < 4 {
		t.Fatalf("%d FelixBrokers were applied, want the brokers and the relays twice", ours)
	}
	var brokers v1alpha1.FelixBrokerList
	l.must(l.client.List(t.Context(), &brokers, client.InNamespace(l.namespace)))
	for i := range brokers.Items {
		l.until(&brokers.Items[i], "Supported=True", "PodTemplateAccepted=True", "Ready=True/Serving")
		if g := l.read(&brokers.Items[i]).Generation; g != 1 {
			t.Errorf("%s is of generation %d after it was applied twice", brokers.Items[i].Name, g)
		}
	}
	var streams v1alpha1.FelixStreamList
	l.must(l.client.List(t.Context(), &streams, client.InNamespace(l.namespace)))
	for i := range streams.Items {
		l.eventually("stream "+streams.Items[i].Name, func() error {
			var is v1alpha1.FelixStream
			l.must(l.client.Get(t.Context(), client.ObjectKeyFromObject(&streams.Items[i]), &is))
			return want(is.Status.Conditions, "Supported=True")
		})
	}
}

// documents returns the objects of a sample file.
func (l *testEnv) documents(file string) []*unstructured.Unstructured {
	l.Helper()
	text, err := os.ReadFile(filepath.Join(samples, file))
	l.must(err)
	decoder := utilyaml.NewYAMLOrJSONDecoder(strings.NewReader(string(text)), 4096)
	var all []*unstructured.Unstructured
	for {
		u := &unstructured.Unstructured{}
		if err := decoder.Decode(&u.Object); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			l.Fatalf("%s: %v", file, err)
		}
		if len(u.Object) > 0 {
			all = append(all, u)
		}
	}
	if len(all) == 0 {
		l.Fatalf("%s has no object", file)
	}
	return all
}
