package catalog

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var (
	ownerA = Owner{Namespace: "shop", Name: "orders", UID: "u-1"}
	ownerB = Owner{Namespace: "shop", Name: "orders-2", UID: "u-2"}
)

func TestOwnerValidate(t *testing.T) {
	for _, tc := range []struct {
		owner Owner
		good  bool
	}{
		{Owner{}, true},
		{ownerA, true},
		{Owner{Namespace: "a", Name: "b.c-d", UID: "0f9e"}, true},
		{Owner{Namespace: "a", Name: "b"}, false},
		{Owner{UID: "u"}, false},
		{Owner{Namespace: "a", Name: "b/c", UID: "u"}, false},
		{Owner{Namespace: "a", Name: strings.Repeat("x", 254), UID: "u"}, false},
	} {
		if err := tc.owner.Validate(); (err == nil) != tc.good {
			t.Errorf("%+v: got %v", tc.owner, err)
		}
	}
}

// Of two owners that claim a stream, exactly one succeeds, in either order.
func TestOwnersExcludeEachOther(t *testing.T) {
	c := bootstrapCluster(t, 1)
	made := CreateStream{Spec: spec("s"), Incarnation: incarnation(1), Owner: ownerA, Places: []ShardPlace{{Owner: "n1"}}}
	c.do(made)
	made.Owner, made.Incarnation = ownerB, incarnation(2)
	if r := c.try(made); !errors.Is(r.Err, ErrExists) {
		t.Errorf("the same settings for another owner: got %+v", r)
	}
	conflict := func(what string, cmd Command) {
		t.Helper()
		if r := c.try(cmd); !errors.Is(r.Err, ErrConflict) || r.Changed {
			t.Errorf("%s: got %+v", what, r)
		}
	}
	update := func(ch Change) UpdateStream { return UpdateStream{Name: name("s"), Change: ch} }
	bytes := &Retention{MaxBytes: 7}
	conflict("a setting, by another", update(Change{Retention: bytes, If: Condition{Owner: &ownerB}}))
	conflict("of another incarnation", update(Change{Retention: bytes, If: Condition{Owner: &ownerA, Incarnation: incarnation(2)}}))
	conflict("taken, as if it was nobody's", update(Change{Owner: &ownerB, If: Condition{Owner: &Owner{}}}))
	conflict("deleted by another", SealStream{Name: name("s"), Incarnation: incarnation(1), If: Condition{Owner: &ownerB}})
	c.do(update(Change{Retention: bytes, If: Condition{Owner: &ownerA}}))
	c.do(update(Change{Owner: &ownerB, If: Condition{Owner: &ownerA}})) // do applies it twice, and the retry succeeds
	conflict("what it was before", update(Change{Owner: &ownerA, If: Condition{Owner: &Owner{}}}))
	c.do(update(Change{Owner: &Owner{}, If: Condition{Owner: &ownerB, Incarnation: incarnation(1)}}))
	conflict("deleted by who let go of it", SealStream{Name: name("s"), Incarnation: incarnation(1), If: Condition{Owner: &ownerB}})
	var invalid *InvalidError
	if r := c.try(update(Change{Owner: &Owner{Name: "half"}})); !errors.As(r.Err, &invalid) {
		t.Errorf("half an owner: got %+v", r)
	}
	e, err := c.state.Get(name("s"))
	if err != nil || e.Owner != (Owner{}) || e.Spec.Retention != *bytes || e.Incarnation != incarnation(1) {
		t.Errorf("got %+v, %v", e, err)
	}
	c.do(SealStream{Name: name("s"), Incarnation: incarnation(1), If: Condition{Owner: &Owner{}}})
}

// A standalone file with an owner has version 3, because an earlier release would rewrite it without the
// owner.
func TestGoldenOwned(t *testing.T) {
	const golden = "testdata/catalog-v3.json"
	cfg := testConfig(t)
	c := sample(t, cfg)
	if _, err := c.Update(name("orders"), Change{Owner: &ownerA}); err != nil {
		t.Fatal(err)
	}
	goldenFile(t, golden, cfg, c)
	if _, err := c.Update(name("orders"), Change{Owner: &Owner{}}); err != nil {
		t.Fatal(err)
	}
	isVersion1(t, cfg)
}

func TestGoldenClusterOfVersion3(t *testing.T) {
	const golden = "testdata/catalog-v3-cluster.json"
	c := bootstrapCluster(t, 3)
	c.create("orders", Quorum, inGroup(1))
	c.do(UpdateStream{Name: name("orders"), Change: Change{Owner: &ownerA}})
	c.do(SetSettings{Settings{Replicas: 5}})
	goldenCluster(t, golden, c.state)
}

// goldenFile checks a standalone broker's file against a golden file, and opens that file.
func goldenFile(t *testing.T, golden string, cfg Config, c *Catalog) {
	t.Helper()
	got, err := os.ReadFile(cfg.Path)
	if err != nil {
		t.Fatal(err)
	}
	checkGolden(t, golden, got)
	wantSameContent(t, open(t, Config{Path: golden}), c)
}

// isVersion1 checks that the file uses no feature unknown to earlier releases.
func isVersion1(t *testing.T, cfg Config) {
	t.Helper()
	if got, err := os.ReadFile(cfg.Path); err != nil || !strings.Contains(string(got), `"version":1`) {
		t.Errorf("got %s, %v", got, err)
	}
}

func checkGolden(t *testing.T, golden string, got []byte) {
	t.Helper()
	if *update {
		writeFile(t, golden, got)
	}
	want, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), string(got)); diff != "" {
		t.Errorf("what is written has changed (-want +got):\n%s", diff)
	}
}

func TestVotersOnlyGrow(t *testing.T) {
	c := &cluster{t: t, state: New()}
	c.do(FoundCluster{Cluster: "c1", Settings: Settings{Voters: 1}, Founder: member(1)})
	if got := c.state.Settings().MetadataVoters(); got != 1 {
		t.Errorf("%d voters", got)
	}
	c.do(SetSettings{Settings{Voters: 3}})
	for _, n := range []int{1, 2, 7, -1} {
		if r := c.try(SetSettings{Settings{Voters: n}}); r.Err == nil || r.Changed {
			t.Errorf("%d voters: got %+v", n, r)
		}
	}
	if got := c.state.Settings().MetadataVoters(); got != 3 {
		t.Errorf("%d voters", got)
	}
	// A cluster that predates the setting has 5 voters, and its encoding is unchanged.
	old := bootstrapCluster(t, 1)
	before := encoded(t, old.state)
	if r := old.try(SetSettings{Settings{Voters: 3}}); r.Err == nil {
		t.Errorf("fewer than it has: got %+v", r)
	}
	if r := old.try(SetSettings{Settings{Voters: 5}}); r.Err != nil || r.Changed {
		t.Errorf("what it has: got %+v", r)
	}
	if got := old.state.Settings(); got.Voters != 0 || got.MetadataVoters() != 5 || !strings.Contains(string(before), `"version":2`) {
		t.Errorf("got %+v", got)
	}
}
