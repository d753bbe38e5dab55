package controllers

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
)

func TestConfigValidation(t *testing.T) {
	if err := (Config{}).Validate(); err != nil {
		t.Errorf("the zero value: %v", err)
	}
	for name, cfg := range map[string]Config{
		"poll interval": {PollInterval: -time.Second}, "stream poll interval": {StreamPollInterval: -1},
		"rotation hold": {RotationHold: -1}, "workers": {Workers: -1},
	} {
		if err := Setup(nil, cfg); err == nil {
			t.Errorf("%s: a negative one is taken", name)
		}
	}
}

// Every object that the operator creates has the labels that the cache selects.
func TestCacheSelectsCreatedObjects(t *testing.T) {
	b := &v1alpha1.FelixBroker{}
	b.Namespace, b.Name = "ns", "fx"
	options := ManagerCache([]string{"ns"})
	if _, only := options.DefaultNamespaces["ns"]; !only || len(options.DefaultNamespaces) != 1 {
		t.Errorf("namespaces %v", options.DefaultNamespaces)
	}
	if all := ManagerCache(nil); all.DefaultNamespaces != nil {
		t.Errorf("namespaces %v", all.DefaultNamespaces)
	}
	for kind, by := range options.ByObject {
		set := labels.Set(desired.Labels(b))
		switch kind.(type) {
		case *corev1.Pod, *corev1.PersistentVolumeClaim:
			set = desired.Selector(b)
		}
		if !by.Label.Matches(set) {
			t.Errorf("%T with %v is not found by %s", kind, set, by.Label)
		}
	}
}

// A user's Secret is cached only if it has the label and is in one of the operator's namespaces.
func TestOnlyLabelledSecretsAreCached(t *testing.T) {
	options := postgresSecretCacheOptions([]string{"ns"})
	if _, only := options.DefaultNamespaces["ns"]; !only || len(options.DefaultNamespaces) != 1 || len(options.ByObject) != 1 {
		t.Errorf("kept: %+v", options)
	}
	for kind, by := range options.ByObject {
		if _, secret := kind.(*corev1.Secret); !secret {
			t.Errorf("it keeps %T", kind)
		}
		for value, kept := range map[string]bool{"true": true, "false": false, "": false} {
			if by.Label.Matches(labels.Set{v1alpha1.LabelPostgres: value}) != kept {
				t.Errorf("with the label %q: kept is not %v", value, kept)
			}
		}
		if by.Label.Matches(labels.Set{}) {
			t.Error("one without the label is kept")
		}
	}
}

func TestSchemeRegistersFelixKinds(t *testing.T) {
	scheme, err := Scheme()
	if err != nil {
		t.Fatal(err)
	}
	for _, object := range []client.Object{&v1alpha1.FelixBroker{}, &v1alpha1.FelixStream{}, &corev1.Pod{}} {
		if _, _, err := scheme.ObjectKinds(object); err != nil {
			t.Error(err)
		}
	}
}
