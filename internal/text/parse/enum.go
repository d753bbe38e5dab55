package parse

import (
	"fmt"
	"strings"
)

var wordSeparators = strings.NewReplacer("-", "", "_", "", " ", "")

// Enum returns the allowed value that matches text, ignoring case, hyphens, underscores and spaces.
func Enum(text string, allowed ...string) (string, error) {
	for _, value := range allowed {
		if strings.EqualFold(wordSeparators.Replace(value), wordSeparators.Replace(strings.TrimSpace(text))) {
			return value, nil
		}
	}
	return "", fmt.Errorf("expected one of %s", strings.Join(allowed, ", "))
}
