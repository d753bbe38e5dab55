package main

import (
	"strings"
	"testing"
)

func TestClusterDomain(t *testing.T) {
	for text, want := range map[string]string{
		"nameserver 10.0.0.10\nsearch fx.svc.corp.example svc.corp.example corp.example lan\n": "corp.example",
		"search svc.svc.k8s. svc.k8s. k8s.":                                                    "k8s",
		"search a.example b.example c.example":                                                 "",
		"":                                                                                     "",
	} {
		if got := clusterDomain(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func FuzzClusterDomain(f *testing.F) {
	f.Add("search a.svc.b svc.b b")
	f.Fuzz(func(t *testing.T, text string) {
		if got := clusterDomain(text); got != "" && !strings.Contains(text, "svc."+got) {
			t.Errorf("domain %q is not in the search list", got)
		}
	})
}
