package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"go/parser"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
)

// bugVariable is the environment variable that selects a planted bug.
const bugVariable = "FELIX_PLANTED_BUG"

// reachedPrefix and a bug's name form the line that a run prints when it first reaches the bug, selected or not.
const reachedPrefix = "reached the planted bug "

// selectorSource is added to each package that has a bug.
const selectorSource = `package %s

import ("os"; "sync")

var selectedBug, reachedBugs = os.Getenv(%q), new(sync.Map)

func planted(name string) bool {
	if _, again := reachedBugs.LoadOrStore(name, true); !again {
		os.Stdout.WriteString(%q + name + "\n")
	}
	return name == selectedBug
}
`

// overlay is a set of changed and added source files.
type overlay struct {
	root  string
	files map[string]string // contents, by path below root
}

func (o *overlay) plant(bugs []bug) (err error) {
	for _, b := range bugs {
		faulty := strings.ReplaceAll(b.faulty, "BUG", fmt.Sprintf("planted(%q)", b.name))
		if failed := errors.Join(o.replace(b.file, regexp.QuoteMeta(b.correct), faulty), b.foundBy.validate(o.root)); failed != nil {
			err = errors.Join(err, fmt.Errorf("plant %s: %w", b.name, failed))
		}
		dir := path.Dir(b.file)
		o.files[dir+"/plantedbug.go"] = fmt.Sprintf(selectorSource, path.Base(dir), bugVariable, reachedPrefix)
	}
	return err
}

func (o *overlay) lower(limits []limit) (err error) {
	for _, l := range limits {
		if failed := o.replace(l.file, `(?m)^((?:const |\t)`+l.constant+` += ).*`, fmt.Sprint("${1}", l.value)); failed != nil {
			err = errors.Join(err, fmt.Errorf("lower %s: %w", l.constant, failed))
		}
	}
	return err
}

// replace substitutes a regexp template for the only match of a pattern.
func (o *overlay) replace(file, pattern, template string) error {
	source, ok := o.files[file]
	if !ok {
		b, err := os.ReadFile(filepath.Join(o.root, file))
		if err != nil {
			return err
		}
		source = string(b)
	}
	re := regexp.MustCompile(pattern)
	if n := len(re.FindAllStringIndex(source, -1)); n != 1 {
		return fmt.Errorf("%s has %d matches of %#q, want 1; update the table in test/sim/mutate", file, n, pattern)
	}
	o.files[file] = re.ReplaceAllString(source, template)
	_, err := parser.ParseFile(token.NewFileSet(), file, o.files[file], parser.SkipObjectResolution)
	return err
}

// write stores the files in dir, and returns the path of the index that the go command's -overlay flag takes.
func (o *overlay) write(dir string) (string, error) {
	copies := map[string]string{}
	for file, source := range o.files {
		copies[file] = filepath.Join(dir, strings.ReplaceAll(file, "/", "-"))
		if err := os.WriteFile(copies[file], []byte(source), 0o600); err != nil {
			return "", err
		}
	}
	index := filepath.Join(dir, "overlay.json")
	b, err := json.Marshal(map[string]any{"Replace": copies})
	if err != nil {
		return "", err
	}
	return index, os.WriteFile(index, b, 0o600)
}
