package audit

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"felix.dev/felix/internal/text/usertext"
)

// Limits in bytes, after escaping. The limit of a value keeps one long value from displacing the other settings.
const (
	maxNameBytes     = 768
	maxValueBytes    = 256
	maxSettingsBytes = 4096
)

const ellipsis = "..."

// secretName matches the names of settings whose values are not logged. It includes dsn_file, because a user can mistake
// that setting for the connection string.
var secretName = regexp.MustCompile(`(?i)token|secret|passw|credential|jaas|dsn`)

// Settings is a list of NAME=VALUE pairs. It is logged as one string, so that callers cannot choose attribute names.
type Settings struct {
	text     string
	redacted bool
}

// String returns the pairs, separated by spaces.
func (s *Settings) String() string { return truncate(s.text, maxSettingsBytes) }

// Add appends a pair. It quotes a value that could be mistaken for further pairs.
func (s *Settings) Add(name string, value any) {
	if len(s.text) > maxSettingsBytes {
		return
	}
	text := fmt.Sprint(value)
	if secretName.MatchString(name) {
		text, s.redacted = "REDACTED", true
	}
	if s.text != "" {
		s.text += " "
	}
	s.text += word(name) + "=" + word(text)
}

// AddFields appends the JSON fields of a request, except the top-level ones in omit. Dots join nested names.
func (s *Settings) AddFields(request any, omit ...string) {
	var fields map[string]any
	encoded, err := json.Marshal(request)
	if err == nil {
		dec := json.NewDecoder(bytes.NewReader(encoded))
		dec.UseNumber()
		err = dec.Decode(&fields)
	}
	if err != nil {
		s.Add("request", "unprintable")
	}
	for _, name := range omit {
		delete(fields, name)
	}
	s.addObject("", fields)
}

func (s *Settings) addObject(prefix string, fields map[string]any) {
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		switch v := fields[name].(type) {
		case nil:
		case map[string]any:
			if len(v) == 0 { // an empty object resets a setting
				s.Add(prefix+name, "{}")
			}
			s.addObject(prefix+name+".", v)
		case []any:
			s.addList(prefix+name, v)
		default:
			s.Add(prefix+name, v)
		}
	}
}

// addList appends a list of plain values as one pair. It appends only the length of other lists, whose fields could be secret.
func (s *Settings) addList(name string, list []any) {
	items := make([]string, len(list))
	for i, item := range list {
		switch item.(type) {
		case map[string]any, []any:
			s.Add(name+".count", len(list))
			return
		}
		items[i] = fmt.Sprint(item)
	}
	s.Add(name, strings.Join(items, ","))
}

func word(text string) string {
	if text = clean(text, maxValueBytes); text == "" || strings.ContainsAny(text, ` ="`) {
		return strconv.Quote(text)
	}
	return text
}

// clean escapes and truncates a user's text. The JSON handler of slog would pass on some characters that control terminals.
func clean(text string, limit int) string {
	return truncate(usertext.Escape(truncate(text, limit)), limit)
}

func truncate(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	end := limit - len(ellipsis)
	for end > 0 && !utf8.RuneStart(text[end]) {
		end--
	}
	return text[:end] + ellipsis
}
