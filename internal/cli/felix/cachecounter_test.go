package felix

import (
	"regexp"
	"strings"
	"testing"
)

func TestCacheCounters(t *testing.T) {
	h := newTestBroker(t, nil)
	h.run(t, 0, "", "cache", "create", "c", "--shards", "2")
	for _, step := range []struct {
		args   string
		status int
		want   string
	}{
		{"counter c a --add 2", 0, `^2\n$`},
		{"counter c b --add 3 --ttl 1h", 0, `^3\n$`},
		{"list c --counters", 0, `^COUNTER +VALUE +EXPIRES\na +2.*\nb +3 +2\d{3}-.*\n$`},
		{"list c --counters --prefix b -o json", 0, `^\[\s*\{\s*"name": "b",\s*"value": 3,\s*"expires_at_millis": \d+\s*\}\s*\]`},
		{"counter c b --ttl 0", 0, `^3\n$`},
		{"counter c a --delete", 0, `^2\n$`},
		{"counter c a --delete", 0, `^0\n$`},
		{"counter c a --ttl 1h", 1, `^$`},
		{"counter c b --delete --add 1", 2, `^$`},
		{"counter c b --ttl -1s", 2, `^$`},
		{"list --counters", 2, `^$`},
		{"list c --counters", 0, `^COUNTER +VALUE\nb +3\n$`},
	} {
		got := h.run(t, step.status, "", strings.Fields("cache "+step.args)...).out.String()
		if !regexp.MustCompile(step.want).MatchString(got) {
			t.Errorf("%s printed %q, want %s", step.args, got, step.want)
		}
	}
}
