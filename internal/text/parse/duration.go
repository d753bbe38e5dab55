package parse

import (
	"errors"
	"math"
	"regexp"
	"strings"
	"time"
)

var (
	errDuration     = errors.New("expected a duration with a unit, such as 500ms, 30s, 24h or 7d")
	errLongDuration = errors.New("expected a duration of at most 292 years")
	durationTerm    = regexp.MustCompile(`^([0-9.]+)\s*(\pL+)\s*`)
)

// Duration parses the syntax of [time.ParseDuration], extended by days of 24 hours, weeks, spaces and unit names:
// 7d, 1d12h, "90 minutes". It rejects M, which could mean months.
func Duration(text string) (time.Duration, error) {
	text = strings.TrimSpace(text)
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	var total time.Duration
	for {
		m := durationTerm.FindStringSubmatch(text)
		if m == nil || m[2] == "M" {
			return 0, errDuration
		}
		unit, factor := goUnit(strings.ToLower(m[2]))
		d, err := time.ParseDuration(m[1] + unit)
		if err != nil {
			return 0, errDuration
		}
		if int64(d) > int64(math.MaxInt64-total)/factor {
			return 0, errLongDuration
		}
		total += time.Duration(int64(d) * factor)
		if text = text[len(m[0]):]; text == "" {
			return total, nil
		}
	}
}

// goUnit expresses a unit name as a multiple of a unit that time.ParseDuration accepts.
func goUnit(name string) (unit string, factor int64) {
	switch strings.TrimSuffix(name, "s") {
	case "w", "week":
		return "h", 7 * 24
	case "d", "day":
		return "h", 24
	case "hr", "hour":
		return "h", 1
	case "min", "minute":
		return "m", 1
	case "sec", "second":
		return "s", 1
	}
	return name, 1
}
