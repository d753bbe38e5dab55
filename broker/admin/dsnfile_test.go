package admin

import (
	"strings"
	"testing"
)

func TestFlatDSNFile(t *testing.T) {
	for _, c := range []struct{ tenant, name, want string }{
		{"shop", "db_uri", "shop.db_uri"},
		{"a.b", "c", "a..b.c"},
		{"a.", "b", "a...b"},
		{"a", "b.c", "a.b.c"},
		{"a", ".b.c", ""}, // would belong to tenant a.b
		{"a", "..", ""},
		{"a", "b/c", ""},
		{"a", "/b", ""},
		{"a", "", ""},
		{"", "b", ""},
		{"a", strings.Repeat("x", 251), "a." + strings.Repeat("x", 251)},
		{"a", strings.Repeat("x", 252), ""},
	} {
		got, err := FlatDSNFile(c.tenant, c.name)
		if got != c.want || (err == nil) != (c.want != "") {
			t.Errorf("%q of %q: %q %v, want %q", c.name, c.tenant, got, err, c.want)
		}
	}
}

// No two tenants can resolve to the same file. The test covers all names of up to five significant characters.
func TestFlatDSNFilesAreUniquePerTenant(t *testing.T) {
	var words []string
	var grow func(string)
	grow = func(w string) {
		if len(w) > 0 {
			words = append(words, w)
		}
		if len(w) < 5 {
			grow(w + ".")
			grow(w + "a")
		}
	}
	grow("")
	whose := map[string]string{}
	for _, tenant := range words {
		if tenant[0] == '.' {
			continue // not a valid start of a tenant name
		}
		for _, name := range words {
			file, err := FlatDSNFile(tenant, name)
			if err != nil {
				continue
			}
			if other, taken := whose[file]; taken && other != tenant {
				t.Fatalf("%s is of %q and of %q", file, tenant, other)
			}
			whose[file] = tenant
		}
	}
	if len(whose) < 100 {
		t.Errorf("only %d files", len(whose))
	}
}
