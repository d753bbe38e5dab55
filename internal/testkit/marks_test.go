package testkit

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestMarksSelectTests(t *testing.T) {
	short := flag.Lookup("test.short").Value
	defer func(was string) { Must(t, short.Set(was)) }(short.String())
	for _, pass := range []struct {
		name, short, race, want string
		deferred                int
	}{
		{name: "quick", short: "true", want: "[simulated raced-simulated]", deferred: 2},
		{name: "long", short: "false", want: "[long simulated raced-long raced-simulated]"},
		{name: "race", short: "true", race: "1", want: "[raced-long raced-simulated]", deferred: 2},
	} {
		list := filepath.Join(t.TempDir(), "deferred")
		Must(t, os.WriteFile(list, nil, 0o600))
		Must(t, short.Set(pass.short))
		t.Setenv(deferredVariable, list)
		t.Setenv(racePassVariable, pass.race)
		var ran []string
		for _, prefix := range []string{"", "raced-"} {
			t.Run(prefix+pass.name, func(t *testing.T) {
				if prefix != "" {
					Raced(t)
				}
				run := func(name string, mark func(testing.TB)) {
					t.Run(name, func(t *testing.T) {
						Simulate(t, func(t *testing.T) { mark(t) })
						ran = append(ran, prefix+name)
					})
				}
				run("long", Long)
				run("simulated", SlowWhenRaced)
			})
		}
		if got := fmt.Sprint(ran); got != pass.want {
			t.Errorf("tests of the %s pass: got %s, want %s", pass.name, got, pass.want)
		}
		if got, want := string(ReadFile(t, list)), strings.Repeat(t.Name()+" "+packageDir+"\n", pass.deferred); got != want {
			t.Errorf("deferred by the %s pass: got %q, want %q", pass.name, got, want)
		}
	}
}
