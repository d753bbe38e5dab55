package main

import (
	"os"
	"path/filepath"
	"testing"
)

// The operator reads its namespace from its pod. Outside a pod, the namespace is empty.
func TestNamespaceOfPod(t *testing.T) {
	file := filepath.Join(t.TempDir(), "namespace")
	if got, err := namespaceOfPod(file); got != "" || err != nil {
		t.Errorf("outside of a pod: %q, %v", got, err)
	}
	if err := os.WriteFile(file, []byte("felix-system\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := namespaceOfPod(file); got != "felix-system" || err != nil {
		t.Errorf("in a pod: %q, %v", got, err)
	}
	if _, err := namespaceOfPod(t.TempDir()); err == nil {
		t.Error("what cannot be read is taken for no pod")
	}
}
