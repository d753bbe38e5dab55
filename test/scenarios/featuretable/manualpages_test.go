package featuretable

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestExamplesOfTheManual(t *testing.T) {
	for name, blocks := range map[string]int{"compaction": 2, "adding-shards": 1} {
		t.Run(name, func(t *testing.T) {
			page := string(testkit.ReadFile(t, "../../../docs/concepts/"+name+".md"))
			steps := regexp.MustCompile("(?s)```sh\n(.*?)```.*?```json\n(.*?)```").FindAllStringSubmatch(page, -1)
			if len(steps) != blocks {
				t.Fatalf("parse the page: got %d blocks with output, want %d", len(steps), blocks)
			}
			testkit.Simulate(t, func(t *testing.T) {
				w := &world{t: t, cluster: simcluster.Start(t, 1)}
				for _, step := range steps {
					if got := w.runExample(step[1]); got != step[2] {
						t.Errorf("run\n%sgot\n%swant\n%s", step[1], got, step[2])
					}
				}
			})
		})
	}
}

// runExample runs felix and sleep commands. It returns the last command's output, reduced to the fields that jq selects.
func (w *world) runExample(script string) string {
	script, fields, _ := strings.Cut(strings.TrimSuffix(script, "}'\n"), "| jq -c '{")
	var out string
	for line := range strings.Lines(script) {
		if args := strings.Fields(line); args[0] == "sleep" {
			d, err := time.ParseDuration(args[1] + "s")
			testkit.Must(w.t, err)
			time.Sleep(d)
		} else {
			out = w.felix(w.t, w.cluster.Members()[0], args[1:]...)
		}
	}
	var got strings.Builder
	for line := range strings.Lines(out) {
		var record map[string]json.RawMessage
		testkit.Must(w.t, json.Unmarshal([]byte(line), &record))
		var selected []string
		for field := range strings.SplitSeq(fields, ",") {
			selected = append(selected, fmt.Sprintf("%q:%s", field, record[field]))
		}
		fmt.Fprintf(&got, "{%s}\n", strings.Join(selected, ","))
	}
	return got.String()
}
