package felixbroker

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/intstr"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"
)

// object parses YAML and records the fields that a manager owns.
func object(t *testing.T, manager, owned, text string) *unstructured.Unstructured {
	t.Helper()
	var fields map[string]any
	if err := yaml.Unmarshal([]byte(text), &fields); err != nil {
		t.Fatal(err)
	}
	u := &unstructured.Unstructured{Object: fields}
	if owned != "" {
		entry := metav1.ManagedFieldsEntry{Manager: manager, Operation: metav1.ManagedFieldsOperationApply, FieldsType: "FieldsV1"}
		entry.FieldsV1 = metav1.NewFieldsV1(owned)
		u.SetManagedFields([]metav1.ManagedFieldsEntry{entry})
	}
	return u
}

func TestUnchanged(t *testing.T) {
	const live = `
apiVersion: v1
kind: Service
metadata:
  name: a
  labels: {ours: "1", theirs: "2"}
  ownerReferences: [{uid: u, kind: K, name: n, apiVersion: v, controller: true}]
  finalizers: [x, y]
spec:
  type: ClusterIP
  clusterIP: 10.0.0.1
  selector: {app: felix}
  ports:
  - {name: a, port: 1, protocol: UDP, targetPort: 1}
  - {name: theirs, port: 9, protocol: TCP}
  whole:
  - {kind: P, size: 1, phase: Pending}
status: {loadBalancer: {}}
`
	const owned = `{"f:metadata":{"f:labels":{"f:ours":{}},"f:ownerReferences":{"k:{\"uid\":\"u\"}":{}},"f:finalizers":{".":{},"v:\"x\"":{}}},
		"f:spec":{"f:type":{},"f:selector":{},"f:ports":{".":{},"k:{\"port\":1,\"protocol\":\"UDP\"}":{".":{},"f:name":{},"f:port":{},"f:protocol":{}}},"f:whole":{}}}`
	const wanted = `
apiVersion: v1
kind: Service
metadata:
  name: a
  creationTimestamp: null
  labels: {ours: "1"}
  ownerReferences: [{uid: u, kind: K, name: n, apiVersion: v, controller: true}]
  finalizers: [x]
spec:
  type: ClusterIP
  selector: {app: felix}
  ports: [{name: a, port: 1, protocol: UDP}]
  whole: [{kind: P, size: 1}]
status: {}
`
	tests := []struct {
		name           string
		manager, owned string
		wanted         string
		want           bool
	}{
		{name: "the same, with what others have added", wanted: wanted, want: true},
		{name: "never applied", owned: "-", wanted: wanted},
		{name: "applied by somebody else", manager: "other", wanted: wanted},
		{name: "another value", wanted: `{metadata: {labels: {ours: "2"}}}`},
		{name: "a field that is not ours yet", wanted: wanted + "more: 1\n"},
		{name: "a field that is no longer wanted", wanted: `{metadata: {labels: {ours: "1"}}}`},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			own := owned
			if tt.owned == "-" {
				own = ""
			}
			manager := fieldManager
			if tt.manager != "" {
				manager = tt.manager
			}
			got, err := applyIsNoOp(object(t, "", "", tt.wanted), object(t, manager, own, live))
			if err != nil || got != tt.want {
				t.Errorf("got %t, %v; want %t", got, err, tt.want)
			}
		})
	}
}

func TestUnchangedParts(t *testing.T) {
	tree := func(text string) map[string]any {
		var m map[string]any
		if err := yaml.Unmarshal([]byte(text), &m); err != nil {
			t.Fatal(err)
		}
		return m
	}
	const keyed = `{"f:l":{"k:{\"name\":\"a\"}":{".":{},"f:name":{},"f:size":{}}}}`
	tests := []struct {
		name            string
		want, is, owned string
		same            bool
	}{
		{name: "a selector with one more", want: `{s: {a: x}}`, is: `{s: {a: x, b: z}}`, owned: `{"f:s":{}}`},
		{name: "defaults in what is replaced as a whole", want: `{s: {a: x, size: 1}}`, is: `{s: {a: x, size: 1, d: z}}`, owned: `{"f:s":{}}`, same: true},
		{name: "a longer list", want: `{l: [1]}`, is: `{l: [1, 2]}`, owned: `{"f:l":{}}`},
		{name: "an empty list", want: `{l: []}`, is: `{}`, owned: `{"f:l":{}}`, same: true},
		{name: "an empty map", want: `{m: {}}`, is: `{}`, owned: `{"f:m":{}}`, same: true},
		{name: "no map where one is wanted", want: `{m: {a: 1}}`, is: `{m: 1}`, owned: `{"f:m":{}}`},
		{name: "an element by its key", want: `{l: [{name: a, size: 1}]}`, is: `{l: [{name: b}, {name: a, size: 1}]}`, owned: keyed, same: true},
		{name: "another value in an element", want: `{l: [{name: a, size: 2}]}`, is: `{l: [{name: a, size: 1}]}`, owned: keyed},
		{name: "an element that is gone", want: `{l: [{name: a, size: 1}]}`, is: `{l: []}`, owned: keyed},
		{name: "an element more", want: `{l: [{name: a, size: 1}, {name: b}]}`, is: `{l: [{name: a, size: 1}, {name: b}]}`, owned: keyed},
		{name: "a set with one more wanted", want: `{l: [x, z]}`, is: `{l: [x]}`, owned: `{"f:l":{"v:\"x\"":{}}}`},
		{name: "a map that is a list now", want: `{l: {a: 1}}`, is: `{l: [1]}`, owned: `{"f:l":{"f:a":{}}}`},
		{name: "a list that is a map now", want: `{l: [{name: a}]}`, is: `{l: {}}`, owned: keyed},
		{name: "the kind of a part", want: `{l: [{kind: P, apiVersion: v1, size: 1}]}`, is: `{l: [{size: 1}]}`, owned: `{"f:l":{}}`, same: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if got := sameMap(tree(tt.want), tree(tt.is), tree(tt.owned)); got != tt.same {
				t.Errorf("got %t", got)
			}
		})
	}
}

func TestPlainLeavesOutNulls(t *testing.T) {
	service := &corev1.Service{Spec: corev1.ServiceSpec{Ports: []corev1.ServicePort{{Port: 1, TargetPort: intstr.FromInt32(1)}}}}
	fields, err := toMap(service)
	if err != nil {
		t.Fatal(err)
	}
	meta, _ := fields["metadata"].(map[string]any)
	if _, has := meta["creationTimestamp"]; has {
		t.Error("it has a time of creation")
	}
	if _, err := applyIsNoOp(service, client.Object(&corev1.Service{ObjectMeta: metav1.ObjectMeta{ManagedFields: []metav1.ManagedFieldsEntry{{
		Manager: fieldManager, Operation: metav1.ManagedFieldsOperationApply, FieldsV1: metav1.NewFieldsV1("{"),
	}}}})); err == nil {
		t.Error("what cannot be read is no error")
	}
}
