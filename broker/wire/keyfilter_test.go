package wire

import (
	"encoding/json"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func TestKeyFilterAgreesWithItsDefinition(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	universe := []string{""}
	for i := 0; len(universe[i]) < 4; i++ {
		universe = append(universe, universe[i]+"\x00", universe[i]+"a", universe[i]+"\xff")
	}
	draw := func() (texts []string) {
		for range rng.IntN(4) {
			texts = append(texts, universe[rng.IntN(40)]) // at most three bytes
		}
		return texts
	}
	var previous KeyFilter
	for range 2000 {
		keys, prefixes := draw(), draw()
		f, err := NewKeyFilter(keys, prefixes)
		if err != nil {
			t.Fatal(err)
		}
		all := len(keys)+len(prefixes) == 0
		covers := all || !previous.IsZero()
		for _, key := range universe {
			want := all || slices.Contains(keys, key) || slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(key, p) })
			if f.Match([]byte(key), true) != want {
				t.Fatalf("keys %q, prefixes %q: Match(%q) = %v", keys, prefixes, key, !want)
			}
			for _, k := range []string{key, key + "z"} {
				covers = covers && (f.Match([]byte(k), true) || !previous.Match([]byte(k), true))
			}
		}
		if f.Match(nil, false) != all || f.Covers(previous) != covers {
			t.Fatalf("%v: matches no key: %v; covers %v: %v", f, f.Match(nil, false), previous, f.Covers(previous))
		}
		previous = f
	}
}

func TestKeyFilterLimits(t *testing.T) {
	for name, c := range map[string]struct {
		keys, prefixes []string
		tooLarge       bool
	}{
		"most terms":      {keys: make([]string, MaxFilterTerms)},
		"too many terms":  {keys: make([]string, MaxFilterTerms), prefixes: []string{"a"}, tooLarge: true},
		"longest key":     {keys: []string{strings.Repeat("k", MaxKey)}},
		"too many bytes":  {keys: []string{strings.Repeat("k", MaxKey), "a"}, tooLarge: true},
		"too long prefix": {prefixes: []string{strings.Repeat("p", MaxFilterPrefix+1)}, tooLarge: true},
	} {
		f, err := NewKeyFilter(c.keys, c.prefixes)
		if errors.Is(err, ErrFilterLimit) != c.tooLarge || f.IsZero() || f.Match([]byte(append(c.keys, "")[0]), true) == c.tooLarge {
			t.Errorf("%s: %v, %v", name, f, err)
		}
	}
}

func FuzzKeyFilter(f *testing.F) {
	for _, s := range []string{`null`, `{}`, `{"keys":[""]}`, `{"keys":["YQ==",null],"prefixes":["/w==","/wA="]}`, `{"keys":[1]}`} {
		f.Add([]byte(s), []byte("a"))
	}
	f.Fuzz(func(t *testing.T, data, key []byte) {
		var filter, again KeyFilter
		_ = again.UnmarshalCBOR(data) // must not panic
		if json.Unmarshal(data, &filter) != nil {
			return
		}
		if filter.IsZero() != (strings.TrimSpace(string(data)) == "null") {
			t.Fatalf("%q decodes to %v", data, filter)
		}
		if filter.Validate() != nil {
			if filter.Match(key, true) {
				t.Fatalf("the invalid filter %q matches %q", data, key)
			}
			return
		}
		encoded, err := json.Marshal(filter)
		if err != nil || json.Unmarshal(encoded, &again) != nil || again != filter {
			t.Fatalf("%v encodes to %s (%v), which decodes to %v", filter, encoded, err, again)
		}
		if encoded, err = filter.MarshalCBOR(); err != nil || again.UnmarshalCBOR(encoded) != nil || again != filter {
			t.Fatalf("%v encodes to %x (%v), which decodes to %v", filter, encoded, err, again)
		}
		if one, err := NewKeyFilter([][]byte{key}, nil); err == nil && filter.Covers(one) != filter.Match(key, true) {
			t.Fatalf("%v: Covers and Match disagree about %q", filter, key)
		}
	})
}
