package house

import (
	"strings"
	"testing"

	"felix.dev/felix/internal/testkit"
)

func TestGoSnippetsAreTested(t *testing.T) {
	testkit.Long(t)
	files := map[string][]byte{}
	for _, name := range tracked(t) {
		if strings.HasSuffix(name, ".md") || strings.HasSuffix(name, ".go") {
			files[name] = read(t, name)
		}
	}
	if problems := checkSnippets(files); len(problems) > 0 {
		t.Errorf("%s\n\n%s", strings.Join(problems, "\n"), snippetRemedy)
	}
}

func TestCheckSnippets(t *testing.T) {
	const (
		code    = "version, err := cache.Put(key)\n\nuse(version, err)\n"
		block   = "# Title\n```go\n" + code + "```\n"
		test    = "x/x_test.go"
		missing = "a.md:3: no test contains this Go block"
	)
	function := func(name, end string) string { return "func " + name + "() {\n\t" + code + end + "}\n" }
	for _, c := range []struct{ name, page, file, source, want string }{
		{"test", block, test, function("TestPut", ""), ""},
		{"helper of a test", block, test, function("put", "") + "func TestPut() { put() }", ""},
		{"whole function", "```go\n" + function("put", "") + "```", test, function("put", "") + "func TestPut() { put() }", ""},
		{"example with output", block, test, function("ExamplePut", "// Output: 1\n"), ""},
		{"tested program", block, "examples/x/main.go", function("main", "") + "func TestMain() {}", ""},
		{"file that test/release/newcomer runs", "<!-- test: laptop, file main.go -->\n```go\n" + code + "```", test, "", ""},
		{"other language", "```sh\nls\n```", test, "", ""},
		{"no source", block, test, "", missing},
		{"product code", block, "x/x.go", function("TestPut", ""), missing},
		{"in a list", "- item\n\n  ```golang\n  f()\n  ```", test, "", "a.md:4: no test contains this Go block"},
		{"example without output", block, test, function("ExamplePut", ""), "a.md:3: this Go block is in ExamplePut of x/x_test.go, which no test runs"},
		{"untested program", block, "examples/x/main.go", function("main", ""), "a.md:3: this Go block is in main of examples/x/main.go, which no test runs"},
		{
			"drift", strings.Replace(block, "use(", "used(", 1), test, function("TestPut", ""),
			`a.md:3: this Go block has "used(version, err)" where x/x_test.go:5 has "use(version, err)"`,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := checkSnippets(map[string][]byte{"a.md": []byte(c.page), c.file: []byte("package x\n" + c.source)})
			if text := strings.Join(got, "\n"); text != c.want {
				t.Errorf("got %q, want %q", text, c.want)
			}
		})
	}
}
