package yamlfile

import (
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// invisible is a regexp class of the blank or zero-width characters that YAML treats as ordinary text.
const invisible = `\x{a0}\x{1680}\x{2000}-\x{200b}\x{202f}\x{205f}\x{2060}\x{3000}\x{feff}`

var (
	lineEnd     = regexp.MustCompile(`\r\n|\r|\n`)
	indentation = regexp.MustCompile(`^[ \t` + invisible + `]+`)
	// separator matches a colon, comma or dash that is followed by optional spaces and then invisible characters.
	separator       = regexp.MustCompile(`[:,-] *[` + invisible + `]+`)
	tabOrInvisible  = regexp.MustCompile(`[\t` + invisible + `]`)
	invisibleAtEdge = regexp.MustCompile(`^[` + invisible + `]|[` + invisible + `]$`)
)

// explainInvisible checks whether a tab or an invisible character caused err, by decoding again with those characters
// replaced by spaces. If so, it returns an error that names the character. Otherwise it returns err.
func explainInvisible(data []byte, err error, decode func([]byte) error) error {
	var cause error
	lines := lineEnd.Split(string(data), -1)
	for i := range lines {
		if strings.HasPrefix(strings.TrimLeft(lines[i], " "), "#") {
			continue
		}
		replace := func(blanks string) string {
			if found := tabOrInvisible.FindString(blanks); found != "" && cause == nil {
				cause = fmt.Errorf("line %d: %s is used in place of a space; replace it with spaces", i+1, describeCharacter(found))
			}
			return tabOrInvisible.ReplaceAllString(blanks, " ")
		}
		lines[i] = separator.ReplaceAllStringFunc(indentation.ReplaceAllStringFunc(lines[i], replace), replace)
	}
	if cause == nil {
		return err
	}
	if again := decode([]byte(strings.Join(lines, "\n"))); again != nil && again.Error() == err.Error() {
		return err
	}
	return cause
}

// checkEdges rejects unquoted text that starts or ends with an invisible character. YAML would keep the character as
// part of a name or path.
func checkEdges(n *yaml.Node, text string) error {
	if found := invisibleAtEdge.FindString(text); found != "" && n.Style == 0 {
		return fmt.Errorf("line %d: %s starts or ends the text %q; remove it, or quote the text", n.Line, describeCharacter(found), text)
	}
	return nil
}

func describeCharacter(character string) string {
	switch r, _ := utf8.DecodeRuneInString(character); r {
	case '\t':
		return "a tab"
	case '\u00a0':
		return "a no-break space (U+00A0)"
	default:
		return fmt.Sprintf("an invisible character (%U)", r)
	}
}
