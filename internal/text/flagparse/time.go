package flagparse

import (
	"errors"
	"strings"
	"time"

	"felix.dev/felix/internal/text/parse"
)

// Time parses an RFC 3339 time, or a duration that means that long before now.
func Time(text string, now time.Time) (time.Time, error) {
	if d, err := parse.Duration(text); err == nil && d >= 0 {
		return now.Add(-d), nil
	}
	// RFC 3339 also allows lower case, and a space between the date and the time.
	t, err := time.Parse(time.RFC3339, strings.Replace(strings.ToUpper(strings.TrimSpace(text)), " ", "T", 1))
	if err != nil {
		return t, errors.New("expected a duration such as 10m, or an RFC 3339 time such as 2026-01-02T15:04:05Z")
	}
	return t, nil
}
