package kubeauth

import (
	"strings"
	"testing"
)

func TestConfigValidate(t *testing.T) {
	_, err := New(Config{Broker: "b", AllowFor: -1, MaxTokens: -1})
	if err == nil {
		t.Fatal("accepted")
	}
	for _, part := range []string{"Reviews is required", "audience is required", "set together", "negative", "MaxTokens"} {
		if !strings.Contains(err.Error(), part) {
			t.Errorf("nothing of %q in %v", part, err)
		}
	}
}

func TestBrokerOf(t *testing.T) {
	for audience, want := range map[string][2]string{
		"felix.dev/ns/name": {"ns", "name"}, "felix.dev/ns": {}, "felix.dev/ns/a/b": {}, "felix.dev//name": {}, "other/ns/name": {}, "": {},
	} {
		namespace, name, ok := BrokerOf(audience)
		if got := [2]string{namespace, name}; got != want || ok != (want != [2]string{}) {
			t.Errorf("%q: got %q, %v", audience, got, ok)
		}
	}
}
