package yamlfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// parseDocument returns the root of the only non-empty document in data, or nil if there is none.
func parseDocument(data []byte) (root *yaml.Node, err error) {
	for i, line := range lineEnd.Split(string(data), -1) {
		if !utf8.ValidString(line) {
			return nil, fmt.Errorf("line %d: the encoding is not UTF-8 (probably Windows-1252 or Latin-1); save the file as UTF-8", i+1)
		}
		if i == 0 && strings.HasPrefix(line, "```") {
			return nil, errors.New("line 1: the text is inside a Markdown code fence; remove the ``` lines")
		}
	}
	decoder := yaml.NewDecoder(bytes.NewReader(data))
	for {
		var doc yaml.Node
		if err = decoder.Decode(&doc); errors.Is(err, io.EOF) {
			return root, nil
		}
		var value any
		if err == nil {
			err = explainDuplicates(doc.Decode(&value)) // rejects duplicate keys and recursive aliases
		}
		switch {
		case err != nil:
			return nil, err
		case value == nil:
		case root != nil:
			return nil, fmt.Errorf("line %d: settings continue in a second YAML document; remove the --- line", doc.Line)
		default:
			root = doc.Content[0]
		}
	}
}

var duplicateKey = regexp.MustCompile(`^(line \d+): mapping key (".*") already defined at (line \d+)$`)

// explainDuplicates replaces the decoder's list of duplicate keys with one error for each. Other errors are unchanged.
func explainDuplicates(err error) error {
	list, ok := errors.AsType[*yaml.TypeError](err)
	if !ok {
		return err
	}
	var errs []error
	for _, text := range list.Errors {
		errs = append(errs, errors.New(duplicateKey.ReplaceAllString(text, "$1: $2 is already set at $3; remove one of them, or merge their contents")))
	}
	return errors.Join(errs...)
}
