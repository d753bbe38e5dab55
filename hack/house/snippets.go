package house

import (
	"fmt"
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"maps"
	"path"
	"slices"
	"strings"
)

// snippetRemedy explains how to make a Go block pass checkSnippets.
const snippetRemedy = `Every Go block in a Markdown file must be a copy of consecutive lines that a test runs. Indentation and blank lines may differ.
Put the lines in a Test function, in an Example with an "// Output:" comment, or in a function that one of them calls.
test/release/manual starts a broker for such tests. A program under examples/ also counts if its directory has a test.`

// installProgramPage is the page whose first Go block test/release/install extracts and runs.
const installProgramPage = "docs/start/install.md"

// codeLine is a non-blank line whose white space is normalized.
type codeLine struct {
	number int
	text   string
}

// testedFile is a Go file in which snippets are searched.
type testedFile struct {
	path  string
	lines []codeLine
	// notRun maps each line number of a function that no test reaches to the function's name.
	notRun map[int]string
}

// checkSnippets returns a message for each Go block that no test runs. files maps paths to contents.
func checkSnippets(files map[string][]byte) (problems []string) {
	var pages []string
	packages := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		switch {
		case strings.HasSuffix(name, ".md"):
			pages = append(pages, name)
		case strings.HasSuffix(name, "_test.go"), strings.HasPrefix(name, "examples/") && strings.HasSuffix(name, ".go"):
			packages[path.Dir(name)] = append(packages[path.Dir(name)], name)
		}
	}
	var tested []testedFile
	for _, dir := range slices.Sorted(maps.Keys(packages)) {
		tested = append(tested, testedFiles(packages[dir], files)...)
	}
	for _, name := range pages {
		snippets := parsePage(files[name]).snippets
		if name == installProgramPage && len(snippets) > 0 {
			snippets = snippets[1:]
		}
		for _, snippet := range snippets {
			if problem := findSnippet(snippet, tested); problem != "" {
				problems = append(problems, fmt.Sprintf("%s:%d: %s", name, snippet[0].number, problem))
			}
		}
	}
	return problems
}

// findSnippet returns "" if a test runs the snippet. Otherwise it describes the closest match.
func findSnippet(snippet []codeLine, files []testedFile) string {
	problem, best := "no test contains this Go block", 0
	for _, f := range files {
		for start := 0; start+len(snippet) <= len(f.lines); start++ {
			candidate := f.lines[start : start+len(snippet)]
			if candidate[0].text != snippet[0].text && candidate[len(snippet)/2].text != snippet[len(snippet)/2].text {
				continue
			}
			equal, differs, notRun := 0, -1, ""
			for i, line := range candidate {
				if line.text == snippet[i].text {
					equal += len(line.text) // weighted by length, so that closing braces do not decide
				} else if differs < 0 {
					differs = i
				}
				if name := f.notRun[line.number]; name != "" {
					notRun = name
				}
			}
			switch {
			case differs < 0 && notRun == "":
				return ""
			case differs < 0:
				problem, best = fmt.Sprintf("this Go block is in %s of %s, which no test runs", notRun, f.path), equal
			case equal > max(best, minSimilarBytes):
				problem, best = fmt.Sprintf("this Go block has %q where %s:%d has %q",
					snippet[differs].text, f.path, candidate[differs].number, candidate[differs].text), equal
			}
		}
	}
	return problem
}

// minSimilarBytes is the size that the equal lines must exceed for code to be reported as a snippet's changed source.
const minSimilarBytes = 20

// testedFiles analyses the files of one directory. A function counts as run if its name is reachable from a test, an
// example with an output comment or a package-level declaration.
func testedFiles(names []string, contents map[string][]byte) (files []testedFile) {
	fset := token.NewFileSet()
	parsed := map[string]*ast.File{}
	functions := map[string][]ast.Node{}
	var pending []ast.Node
	var roots []string
	for _, name := range names {
		f, err := parser.ParseFile(fset, name, contents[name], parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			continue // the compiler reports it
		}
		parsed[name] = f
		for _, decl := range f.Decls {
			fn, ok := decl.(*ast.FuncDecl)
			if !ok {
				pending = append(pending, decl)
				continue
			}
			functions[fn.Name.Name] = append(functions[fn.Name.Name], fn)
			if strings.HasPrefix(fn.Name.Name, "Test") {
				roots = append(roots, fn.Name.Name, "main")
			}
		}
		for _, example := range doc.Examples(f) {
			if example.Output != "" || example.EmptyOutput {
				roots = append(roots, "Example"+example.Name)
			}
		}
	}
	reached := map[string]bool{}
	reach := func(name string) {
		if !reached[name] {
			reached[name], pending = true, append(pending, functions[name]...)
		}
	}
	for _, name := range roots {
		reach(name)
	}
	for i := 0; i < len(pending); i++ {
		for n := range ast.Preorder(pending[i]) {
			if id, ok := n.(*ast.Ident); ok {
				reach(id.Name)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(parsed)) {
		file := testedFile{path: name, lines: codeLines(string(contents[name]), 1), notRun: map[int]string{}}
		for _, decl := range parsed[name].Decls {
			if fn, ok := decl.(*ast.FuncDecl); ok && !reached[fn.Name.Name] {
				for line := fset.Position(fn.Pos()).Line; line <= fset.Position(fn.End()).Line; line++ {
					file.notRun[line] = fn.Name.Name
				}
			}
		}
		files = append(files, file)
	}
	return files
}

// codeLines returns the non-blank lines of source, whose first line has the given number.
func codeLines(source string, number int) (lines []codeLine) {
	for line := range strings.Lines(source) {
		if text := strings.Join(strings.Fields(line), " "); text != "" {
			lines = append(lines, codeLine{number, text})
		}
		number++
	}
	return lines
}
