package history

import (
	"fmt"
	"strings"
	"testing"
)

func TestGroupViolations(t *testing.T) {
	for want, step := range map[string]func(*Group){
		"<nil>":       func(g *Group) { g.Delivered("a", 2, 0) }, // concurrent with the acknowledgement
		"redelivered": func(g *Group) { g.Delivered("a", 2, g.Acks()) },
		"twice":       func(g *Group) { g.Delivered("a", 1, 0) },
		"lost":        func(g *Group) { g.Published("b"); g.Delivered("b", 1, 0) },
	} {
		var g Group
		g.Published("a")
		g.Delivered("a", 1, 0)
		g.Handled("a", true)
		step(&g)
		if err := g.Check(); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
