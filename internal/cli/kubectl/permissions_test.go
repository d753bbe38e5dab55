package kubectl

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/cli/kubectl/decide"
	"felix.dev/felix/internal/testkit"
)

var permission = regexp.MustCompile("`((?:get|list|create|patch|delete) [a-z/]+)`")

// documented reads a row of the table of permissions in docs/reference/kubectl.md.
func documented(t *testing.T, verb string) (needs, more []string) {
	t.Helper()
	text, err := os.ReadFile("../../../docs/reference/kubectl.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(text), "## Permissions")
	for line := range strings.Lines(table) {
		cells := strings.Split(line, "|")
		if len(cells) < 5 || !strings.Contains(cells[1], "`"+verb+"`") {
			continue
		}
		for i, into := range []*[]string{&needs, &more} {
			for _, found := range permission.FindAllStringSubmatch(cells[i+2], -1) {
				*into = append(*into, found[1])
			}
		}
		return needs, more
	}
	t.Fatalf("docs/reference/kubectl.md has no row for %s", verb)
	return nil, nil
}

// Each command uses only the permissions in docs/reference/kubectl.md. Without a required permission it fails and names
// the permission. Without an optional one it succeeds.
func TestCommandsUseDocumentedPermissions(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	status, statusMore := documented(t, "status")
	recovers, _ := documented(t, "recover")
	for _, c := range []struct {
		row  string
		args []string
		also []string // permissions that the row refers to
		prep func(*testEnv)
	}{
		{row: "status", args: []string{"status", "felix"}},
		{row: "streams", args: []string{"streams", "felix"}},
		{row: "top", args: []string{"top", "felix", "--once", "--interval", "100ms"}},
		{row: "logs", args: []string{"logs", "felix"}},
		{row: "pub", args: onDemo("pub", "--via=port-forward", "x"), prep: (*testEnv).serveClients},
		{row: "sub", args: onDemo("sub", "--via=port-forward", "--to-end"), prep: (*testEnv).serveClients},
		{row: "group list", args: []string{"group", "list", "felix"}},
		{row: "group", args: groupOnDemo("create", "g"), prep: (*testEnv).serveClients},
		{row: "pub --via pod", args: []string{"pub", "--via=pod", "orders", "x"}},
		{row: "sub --via pod", args: []string{"sub", "--via=pod", "orders"}},
		{row: "restart", args: []string{"restart", "felix", "--wait"}},
		{row: "drain", args: []string{"drain", "felix-2", "--pause"}},
		{row: "transfer-leader", args: []string{"transfer-leader", "felix-0"}},
		{row: "rebalance", args: []string{"rebalance"}, prep: (*testEnv).supportsRebalancing},
		{row: "move-shard", args: []string{"move-shard", "images", "1", "--to", "felix-2"}, prep: (*testEnv).supportsRebalancing},
		{row: "finalize", args: []string{"finalize"}, prep: (*testEnv).awaitsFinalization},
		{row: "token", args: []string{"token", "revoke", "--subject", "ann"}, prep: func(w *testEnv) { w.Brokers.SetRevocation(annRevoked()) }},
		{row: "pause", args: []string{"pause", "felix"}},
		{row: "hibernate", args: []string{"hibernate", "felix"}},
		{row: "recover", args: []string{"recover", "felix"}},
		{
			row: "recover --give-up", also: recovers, args: []string{"recover", "felix", "--give-up", "felix-2", "--confirm", "lose the volume of felix-2"},
			prep: func(w *testEnv) { w.loseBrokers(true, []int32{2}, nil) },
		},
		{
			row: "recover --recreate", also: recovers, args: []string{"recover", "felix", "--recreate", "--confirm", "lose all records of 2 streams of shop/felix"},
			prep: func(w *testEnv) { w.loseBrokers(false, []int32{1, 2}, nil) },
		},
		{
			row: "recover --survivor", also: recovers, args: []string{"recover", "felix", "--survivor", "felix-0", "--confirm", survivorPhrase},
			prep: func(w *testEnv) { w.decideRecovery(v1alpha1.OperationCompleted) },
		},
		{row: "backup", args: []string{"backup", "felix"}, prep: func(w *testEnv) { w.configureBackup(batchv1.JobComplete) }},
		{row: "mirror", args: []string{"mirror", "status", "--broker", "felix"}, prep: (*testEnv).configureMirror},
		{row: "mirror secret", args: []string{"mirror", "secret", "felix"}, prep: (*testEnv).configureMirror},
		{row: "report", args: []string{"report", "felix"}, also: slices.Concat(status, statusMore)},
	} {
		t.Run(c.row, func(t *testing.T) {
			needs, more := documented(t, c.row)
			all := slices.Concat(needs, more, c.also)
			w := newWorkingEnv(t, c.prep)
			w.ok(w.withOutputFile(c.args)...)
			for _, asked := range w.UsedPermissions() {
				if !slices.Contains(all, asked) {
					t.Errorf("it asks for %q, which docs/reference/kubectl.md does not say", asked)
				}
			}
			for _, p := range needs {
				if !slices.Contains(w.UsedPermissions(), p) {
					t.Errorf("docs/reference/kubectl.md says that it needs %q, which it does not ask for", p)
				}
			}
			for _, p := range needs {
				w := newWorkingEnv(t, c.prep)
				w.Deny(p)
				r := w.run(w.withOutputFile(c.args)...)
				verb, resource, _ := strings.Cut(p, " ")
				if name := "missing permission to " + verb + " " + resource; !strings.Contains(r.stderr+r.stdout, name) {
					t.Errorf("without %q it does not name it: %+v", p, r)
				}
			}
			if c.row == "restart" || c.row == "drain" { // their optional permissions are required by the flags passed here
				return
			}
			for _, p := range more {
				w := newWorkingEnv(t, c.prep)
				w.Deny(p)
				w.ok(w.withOutputFile(c.args)...)
			}
		})
	}
}

// newWorkingEnv returns an environment in which a command succeeds.
func newWorkingEnv(t *testing.T, prep func(*testEnv)) *testEnv {
	t.Helper()
	w := newTestEnv(t)
	w.OnPod = kubelet(0)
	for n := range int32(3) {
		p := pod(broker(), n, true)
		p.Annotations = map[string]string{decide.AnnotationRestart: "2026-11-30T12:00:00Z"}
		w.put(p)
	}
	if prep != nil {
		prep(w)
	}
	return w
}

// withOutputFile adds the output file flag to a command that writes a file.
func (w *testEnv) withOutputFile(args []string) []string {
	switch {
	case args[0] == "report":
		return append(slices.Clone(args), "--to", w.file("report.tar.gz"))
	case slices.Contains(args, "--recreate"):
		return append(slices.Clone(args), "--save", w.file("saved.yaml"))
	}
	return args
}
