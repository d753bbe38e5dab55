//go:build newcomer

package newcomer

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

var devBrokerOutput = []string{`127\.0\.0\.1:5000 \(QUIC and TCP\)`, `context +data/dev/context\.yaml`}

// expectedOutput lists, for each marked block of a page, the patterns that its output must match. File blocks print nothing.
var expectedOutput = map[string][][]string{
	readme: {
		{`publisher +offset +0  hello 1 .* on disk after`, `published [0-9]+ records; the subscribers received [0-9]+ and [0-9]+`},
		devBrokerOutput,
		{`created orders \(Durable, 1 shard\)`, `published 2 records`, `(?m)^hello\nworld$`},
		{`127\.0\.0\.1:9092`, `http://127\.0\.0\.1:5080`},
		{`(?m)^hello\nworld\nshipped\npaid$`},
		nil,
	},
	"docs/start/local.md": {
		devBrokerOutput,
		{`created events \(Durable, 1 shard\)`, `published 3 records`, `(?m)^one\ntwo\nthree$`},
		{
			`published 3000 records`,
			`\{"offset":2998,"shard":0,"payload":"2996","time":"[^"]+"\}\n(.*\n){3}\{"offset":3002,"shard":0,"payload":"3000","time":"[^"]+"\}`,
			`events +Durable +1 +3003 `,
		},
		{`DropNew`, `CatchUp`, `Block`, `deliveries`},
		{`(?m)^n3 +127\.0\.0\.1:`},
		{`created ledger \(Quorum, 1 shard\)`, `(?m)^replicated$`, `IN-SYNC +CAN-STOP`},
	},
	"docs/start/go-client.md": {
		devBrokerOutput,
		nil,
		{`(?m)^order-7: placed\norder-7: paid$`},
	},
	"docs/start/http.md": {
		{`HTTP +http://127\.0\.0\.1:5080`},
		{`\{"shard":0,"offset":0,"count":1\}\n\{"shard":0,"offset":1,"count":2\}`},
		{`"payload":"hello"\},\{.*\}\],"next":2,"end":3\}`},
		{`id: 0@\w+\n\ndata: hello\nid: 1@\w+\n\ndata: \{"n":1\}\nid: 2@\w+\n\n`},
		{`"shards":1\}\nid: 2@\w+\n\ndata: \{"n":2\}\nid: 3@\w+\n\n`},
		{`(?m)^102$`},
		{`data: 102\nid: 6@\w+\n\nevent: synced\ndata: \{\}\n`},
	},
	"docs/start/python-client.md": {
		devBrokerOutput,
		{`Successfully installed .*felix.streams`},
		nil,
		{`(?m)^acme/1 \{'speed': 55\}\nNone$`},
		nil,
		{`(?m)^acme/2 \{"speed": 80\}\nacme/2 was deleted\nacme/2 \{"speed": 0\}$`},
		nil,
		{`(?m)^999 vehicles$`},
		nil,
		{`(?m)^\{"speed": 55\}$`, `(?m)^revoked$`}, // the client's log line can come between them
	},
	"docs/guides/published-python-client.md": {
		devBrokerOutput,
		{`Successfully installed .*felix.client`},
		nil,
		{`(?m)^2 0 b'from Python'$`},
	},
}

// TestLaptop runs each page's local commands in a clone of HEAD. The pages share the build, but not their data.
func TestLaptop(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 12*time.Minute) // allows for a cold build cache
	defer cancel()
	clone := filepath.Join(t.TempDir(), "felix")
	if out, err := exec.CommandContext(ctx, "git", "clone", "--quiet", root, clone).CombinedOutput(); err != nil {
		t.Fatalf("git clone: %v\n%s", err, out)
	}
	s := Shell{Dir: clone, Env: cleanEnv(), Ready: isServing}
	for _, page := range pages(t) {
		if expectedOutput[page] == nil && !strings.Contains(readFile(t, page), "<!-- test: "+Laptop) {
			continue
		}
		t.Run(filepath.Base(page), func(t *testing.T) { runPage(ctx, t, s, page) })
	}
	// Git must ignore everything that the pages create.
	out, err := exec.CommandContext(ctx, "git", "-C", clone, "status", "--porcelain").CombinedOutput()
	if err != nil || len(out) > 0 {
		t.Errorf("git status afterwards: %v\n%s", err, out)
	}
}

func runPage(ctx context.Context, t *testing.T, s Shell, page string) {
	t.Helper()
	if err := os.RemoveAll(filepath.Join(s.Dir, "data")); err != nil {
		t.Fatal(err)
	}
	blocks, err := ReadPath(filepath.Join(s.Dir, page), Laptop)
	if err == nil && page == readme {
		blocks, err = OmitCommand(blocks, omittedCommand)
	}
	if err != nil {
		t.Fatal(err)
	}
	printed, err := s.Run(ctx, blocks)
	if err != nil {
		t.Fatal(err)
	}
	if err := CheckOutput(blocks, printed, expectedOutput[page]); err != nil {
		t.Error(err)
	}
}

// cleanEnv returns the environment without the variables of Felix and of the calling make.
func cleanEnv() []string {
	var env []string
	for _, e := range os.Environ() {
		if !strings.HasPrefix(e, "FELIX_") && !strings.HasPrefix(e, "MAKE") && !strings.HasPrefix(e, "MFLAGS=") {
			env = append(env, e)
		}
	}
	return env
}
