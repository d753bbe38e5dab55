package capability

import (
	"errors"
	"strings"
	"testing"
)

func TestLatestIsTheHighestVersionInTheTable(t *testing.T) {
	highest := Version(0)
	for c := range Capability(len(table)) {
		if c.String() == "" || c.Version() < Baseline {
			t.Errorf("capability %d has the name %q and version %d", int(c), c, c.Version())
		}
		if c != Test {
			highest = max(highest, c.Version())
		}
	}
	if highest != Latest {
		t.Errorf("the highest version is %d, but Latest is %d", highest, Latest)
	}
}

func TestFinalizedVersionNeverFalls(t *testing.T) {
	g := NewGate(Latest)
	g.Advance(Implicit)
	g.Advance(Baseline)
	if g.Finalized() != Implicit || !g.Enabled(Caches) {
		t.Errorf("finalized at %d", g.Finalized())
	}
}

func TestOnlyRequireFinalizesImplicitly(t *testing.T) {
	g, blocked := NewGate(Supported("v1"+TestBuild)), errors.New("broker b is too old")
	g.OnImplicit(func() error {
		if blocked == nil {
			g.Advance(Implicit)
		}
		return blocked
	})
	if e, ok := errors.AsType[*NotFinalizedError](g.Require(Caches)); !ok || !strings.Contains(e.Error(), "broker b is too old") {
		t.Errorf("with an old broker: %v", e)
	}
	blocked = nil
	if e, ok := errors.AsType[*NotFinalizedError](g.Require(Test)); !ok || !strings.Contains(e.Error(), "felix cluster finalize") {
		t.Errorf("a later capability: %v", e)
	}
	if g.Enabled(Caches) {
		t.Error("finalized without a request that needs it")
	}
	if err := g.Require(Caches); err != nil || !g.Enabled(RecordMetadata) || g.Enabled(Test) {
		t.Errorf("finalized at %d: %v", g.Finalized(), err)
	}
}

func TestReleasesDoNotHaveTheTestCapability(t *testing.T) {
	g := NewGate(Supported("v1.2.3"))
	if err := g.Require(Test); err != nil || g.Supported() != Latest {
		t.Errorf("supports version %d: %v", g.Supported(), err)
	}
	if CheckSupported(g.Supported(), Test.Version()) == nil {
		t.Error("a release accepts the data of a test build")
	}
}
