package topicconfig

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// MaxBytes limits the encoded settings of one stream.
const MaxBytes = 2048

// Get returns the value of a setting, or "" if it is unset.
func Get(text, name string) string {
	for entry := range strings.SplitSeq(text, ";") {
		if n, value, _ := strings.Cut(entry, "="); n == name {
			return value
		}
	}
	return ""
}

// Set returns text with one setting replaced, or deleted if value is empty. Neither name nor value may contain a semicolon.
func Set(text, name, value string) string { return Apply(text, name+"="+value) }

// Apply returns text with the changes of a patch.
func Apply(text, patch string) string {
	settings := parse(text + ";" + patch)
	maps.DeleteFunc(settings, func(_, value string) bool { return value == "" })
	return format(settings)
}

// Diff returns the patch that turns before into after. It names only the settings that differ.
func Diff(before, after string) string {
	patch := parse(after)
	for name, old := range parse(before) {
		if value, ok := patch[name]; !ok {
			patch[name] = ""
		} else if value == old {
			delete(patch, name)
		}
	}
	return format(patch)
}

// Validate returns an error unless text is a canonical encoding of at most MaxBytes.
func Validate(text string) error {
	switch {
	case text == "":
	case len(text) > MaxBytes:
		return fmt.Errorf("topic settings of %d bytes exceed the limit of %d", len(text), MaxBytes)
	case strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > '~' }), Apply(text, "") != text:
		return errors.New("topic settings must be NAME=VALUE entries in ASCII without spaces, sorted by name and separated by semicolons")
	}
	return nil
}

func parse(text string) map[string]string {
	settings := make(map[string]string)
	for entry := range strings.SplitSeq(text, ";") {
		if name, value, _ := strings.Cut(entry, "="); name != "" {
			settings[name] = value
		}
	}
	return settings
}

func format(settings map[string]string) string {
	entries := slices.Sorted(maps.Keys(settings))
	for i, name := range entries {
		if value := settings[name]; value != "" {
			entries[i] += "=" + value
		}
	}
	return strings.Join(entries, ";")
}
