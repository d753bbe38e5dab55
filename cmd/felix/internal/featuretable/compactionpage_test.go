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

func TestExampleOfTheCompactionPage(t *testing.T) {
	page := string(testkit.ReadFile(t, "../../../../docs/concepts/compaction.md"))
	steps := regexp.MustCompile("(?s)```sh\n(.*?)```.*?```json\n(.*?)```").FindAllStringSubmatch(page, -1)
	if len(steps) != 2 {
		t.Fatalf("parse the page: got %d blocks with output, want 2", len(steps))
	}
	testkit.Simulate(t, func(t *testing.T) {
		w := &world{t: t, cluster: simcluster.Start(t, 1)}
		for _, step := range steps {
			var out string
			for line := range strings.Lines(step[1]) {
				if args := strings.Fields(strings.TrimSuffix(line, "| jq -c '{offset,key,payload}'\n")); args[0] == "sleep" {
					d, err := time.ParseDuration(args[1] + "s")
					testkit.Must(t, err)
					time.Sleep(d)
				} else {
					out = w.felix(t, w.cluster.Members()[0], args[1:]...)
				}
			}
			var got strings.Builder
			for line := range strings.Lines(out) {
				var r map[string]json.RawMessage
				testkit.Must(t, json.Unmarshal([]byte(line), &r))
				fmt.Fprintf(&got, `{"offset":%s,"key":%s,"payload":%s}`+"\n", r["offset"], r["key"], r["payload"])
			}
			if got.String() != step[2] {
				t.Errorf("run\n%sgot\n%swant\n%s", step[1], &got, step[2])
			}
		}
	})
}
