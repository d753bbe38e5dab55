package yamlfile

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

type settings struct {
	Name   string            `json:"name"`
	On     bool              `json:"on"`
	Count  int32             `json:"count"`
	Bytes  int64             `json:"tail_bytes"`
	Tries  uint32            `json:"tries"`
	Rate   float64           `json:"rate"`
	List   []string          `json:"list"`
	Keys   map[string]string `json:"keys"`
	Inner  *settings         `json:"inner"`
	Hidden string            `json:"-"`
}

func decode(text string) (s settings, err error) {
	err = Decode([]byte(text), &s, func(_, text string) (string, error) { return text, nil })
	return s, err
}

func TestDecodeFollowsFieldTypes(t *testing.T) {
	for text, want := range map[string]settings{
		"":                                           {},
		"inner:\nname: no\non: yes":                  {Name: "no", On: true},
		"---\r\nName: 1.10\r\n---\r\n# end\r\n":      {Name: "1.10"},
		"count: 1e3\ntail_bytes: 64MiB":              {Count: 1000, Bytes: 64 << 20},
		"keys: {no: a, 007: b}\ninner: {}":           {Keys: map[string]string{"no": "a", "007": "b"}, Inner: &settings{}},
		"inner: &i {name: &n x}\n<<: *i\nlist: [*n]": {Name: "x", List: []string{"x"}, Inner: &settings{Name: "x"}},
	} {
		got, err := decode(text)
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Errorf("%q: %v (-want +got)\n%s", text, err, diff)
		}
	}
}

func TestErrorsNameLineAndField(t *testing.T) {
	for text, want := range map[string]string{
		"name: a\n---\ncount: 1":     "line 2: settings continue in a second",
		"inner:\n  other:\n    a: b": `line 2: inner: unknown field "other"`,
		"inner:\n  tail_bytes: much": "line 2: inner.tail_bytes: expected a size such as",
		"count: 1k":                  "line 1: count: expected an integer",
		"count: 2.000":               "line 1: count: 2.000 is ambiguous",
		"count: 3000000000":          "too large",
		"```yaml\nname: a\n```":      "Markdown code fence",
		"tries: -1":                  "line 1: tries: expected an integer from 0 to 4294967295",
		"rate: fast":                 "line 1: rate: expected a number",
		"on: maybe":                  "expected true or false",
		"list: a":                    "expected a list",
		"name: [a]":                  "expected a single value",
		"text":                       `expected "name: value"`,
		"name: a\nname: b":           `line 2: "name" is already set at line 1; remove one`,
		"\nname: caf\xe9":            "line 2: the encoding is not UTF-8",
		"inner: &i {inner: *i}":      "contains itself",
		`"-": a`:                     "unknown field",
	} {
		if _, err := decode(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func TestErrorsNameInvisibleCharacters(t *testing.T) {
	for text, want := range map[string]string{
		"inner:\n\tname: a":                    "line 2: a tab",
		"inner:\n  name: a\n\tcount: 1":        "line 3: a tab",
		"name: a\rinner:\r\tname: a":           "line 3: a tab",
		"inner:\n\u00a0\u00a0name: a":          "line 2: a no-break space",
		"# a\u00a0b\nname: a\ncount:\u00a01":   "line 3: a no-break space",
		"list:\n  -\u00a0a":                    "line 2: a no-break space",
		"keys:\n  \u00a0shop: a":               "line 2: a no-break space",
		"name: a\u00a0":                        "line 1: a no-break space",
		"inner:\n\u3000name: a":                "line 2: an invisible character (U+3000)",
		"name: a\n\u200bcount: 1":              "line 2: an invisible character (U+200B)",
		"{\n\t\"name\": 1,\n\t\"other\": 2\n}": `line 3: top level: unknown field "other"`,
	} {
		if _, err := decode(text); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func TestInvisibleCharactersAreKeptWhereValid(t *testing.T) {
	for text, want := range map[string]settings{
		"name:\ta\t# b\u00a0c":  {Name: "a"},
		"name: a\u00a0b":        {Name: "a\u00a0b"},
		"name: \"a\u00a0\"":     {Name: "a\u00a0"},
		"name: |\n  a\n  \tb\n": {Name: "a\n\tb\n"},
		"count: 1\u00a0":        {Count: 1},
		"{\n\t\"count\": 1\n}":  {Count: 1},
	} {
		got, err := decode(text)
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Errorf("%q: %v (-want +got)\n%s", text, err, diff)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(`{"count": 3, "inner": {"tail_bytes": 4}}`)
	f.Add("inner: &i {list: [a]}\n<<: *i")
	f.Add("inner:\n\t\u00a0name: a")
	f.Fuzz(func(t *testing.T, text string) {
		got, err := decode(text)
		var fields map[string]int32
		if err == nil && json.Unmarshal([]byte(text), &fields) == nil && fields["count"] != 0 && got.Count != fields["count"] {
			t.Errorf("count is %d, but %d as JSON", got.Count, fields["count"])
		}
	})
}
