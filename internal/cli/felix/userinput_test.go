package felix

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/text/usertext"
)

func TestFlagsAcceptCommonSpellings(t *testing.T) {
	created := newTestBroker(t, nil).run(t, 0, "", strings.Fields(
		"stream create s --retain-age 7d --retain-bytes 1Gi --on-full catch-up --queue-entries 010 -o JSON")...)
	for _, want := range []string{`"168h0m0s"`, "1073741824", `"CatchUp"`, `"entries": 10`} {
		if !strings.Contains(created.out.String(), want) {
			t.Errorf("%s is missing from %s", want, created.out.String())
		}
	}
}

func TestCredentialFilesSavedOnWindows(t *testing.T) {
	h := newTestBroker(t, nil)
	resave := func(path string) string {
		text := usertext.BOM + strings.ReplaceAll(string(testkit.ReadFile(t, path))+"\n\n", "\n", "\r\n")
		testkit.Must(t, os.WriteFile(path+".txt", []byte(text), 0o600))
		return path + ".txt"
	}
	flags := []string{
		"--context", resave(broker.DevContext(h.dir)), "--ca-file", resave(h.CAFile()),
		"--token-file", resave(filepath.Join(h.dir, "dev", "token")),
	}
	h.run(t, 0, "", append([]string{"pub", "demo", "x"}, flags...)...)
	h.run(t, 0, "", append([]string{"stream", "list"}, flags...)...)
}

func TestTokenSubjectIsEscaped(t *testing.T) {
	h := newTestBroker(t, nil)
	const subject = "a\x1b[2J\nb"
	token := strings.TrimSpace(h.run(t, 0, "", "token", "mint", "--key", filepath.Join(h.dir, "dev", "key.pem"),
		"--tenant", "dev", "--subject", subject).out.String())
	sub := h.start(t.Context(), nil, nil, "sub", "demo", "-n", "1", "--token", token)
	testkit.Eventually(t, "the subscriber", func() bool { return h.subscriberCount(t) == 1 })
	for _, out := range []string{
		h.run(t, 0, "", "subs").out.String(), h.run(t, 0, "", "token", "show", token).out.String(),
		h.run(t, 1, "", "pub", "demo", "--file", subject).err.String(),
	} {
		if strings.Contains(out, "\x1b") || strings.Contains(out, "\nb") || !strings.Contains(out, `a\x1b[2J`) {
			t.Errorf("not escaped: %q", out)
		}
	}
	h.run(t, 0, "", "pub", "demo", "x")
	sub.wait(t, 0)
}

func TestUnackedPubReportsMissingStream(t *testing.T) {
	newTestBroker(t, nil).run(t, 1, "", "pub", "missing", "x", "--unacked")
}

func TestIncompleteToEndFails(t *testing.T) {
	r := &subRun{opts: &subOptions{toEnd: true, quiet: true}}
	for cause, err := range map[error]error{errIdle: context.Canceled, context.Canceled: context.Canceled, io.EOF: io.EOF} {
		ctx, cancel := context.WithCancelCause(t.Context())
		cancel(cause)
		if r.classifyEnd(ctx, err) == nil {
			t.Errorf("%v: reported success", cause)
		}
	}
}

func TestJSONSeparatesSkippedOffsetsFromLoss(t *testing.T) {
	var out strings.Builder
	w := bufio.NewWriter(&out)
	testkit.Must(t, jsonPrinter{}.print(w, 0, client.Event{Gap: 2, Skipped: 1}))
	testkit.Must(t, w.Flush())
	if !strings.Contains(out.String(), `"gap":2,"skipped":1`) {
		t.Errorf("got %s", out.String())
	}
}

func TestIdempotentTimeoutNamesItsCause(t *testing.T) {
	h := newTestBroker(t, nil)
	c, err := client.Dial(t.Context(), client.Config{
		Addrs: []string{h.Addr().String()}, Tenant: "dev", CAFile: h.CAFile(),
		TokenFile: filepath.Join(h.dir, "dev", "token"), PublishTimeout: 300 * time.Millisecond,
	})
	testkit.Must(t, err)
	defer c.Close()
	p, err := c.NewPublisher(client.Stream{Namespace: "default", Name: "missing"}, client.PublisherConfig{Idempotent: true})
	testkit.Must(t, err)
	testkit.Eventually(t, "a timeout that names the missing stream", func() bool { // one may precede the first response
		_, err := p.Publish(t.Context(), client.Message{})
		testkit.Must(t, err)
		return strings.Contains(fmt.Sprint(p.Flush(t.Context())), "not_found")
	})
}

func TestUnackedPubReportsMissingPermission(t *testing.T) {
	h := newTestBroker(t, nil)
	token := h.run(t, 0, "", "token", "mint", "--key", filepath.Join(h.dir, "dev", "key.pem"), "--tenant", "dev", "--subscribe", "*").out.String()
	if got := h.run(t, 1, "", "pub", "demo", "x", "--unacked", "--token", strings.TrimSpace(token)).err.String(); !strings.Contains(got, "forbidden") {
		t.Errorf("got %q, want forbidden", got)
	}
	h.run(t, 0, "", "pub", "demo", "a", "b", "c", "--unacked")
	if got := h.run(t, 0, "", "sub", "demo", "--from", "earliest", "-n", "3").out.String(); got != "a\nb\nc\n" {
		t.Errorf("stored %q", got)
	}
}

func TestPubReadsStandardInputForDash(t *testing.T) {
	h := newTestBroker(t, nil)
	h.run(t, 0, "a\nb\n", "pub", "demo", "-")
	h.run(t, 0, "unread\n", "pub", "demo", "--", "-")
	h.run(t, 0, "unread\n", "pub", "demo", "c", "-")
	if got := h.run(t, 1, "", "pub", "demo", "-").err.String(); !strings.Contains(got, "-- -") {
		t.Errorf("got %q, want advice on publishing a dash", got)
	}
	if got := h.run(t, 0, "", "sub", "demo", "--from", "earliest", "--to-end").out.String(); got != "a\nb\n-\nc\n-\n" {
		t.Errorf("stored %q", got)
	}
}

func TestCachePutReadsStandardInputForDash(t *testing.T) {
	h := newTestBroker(t, nil)
	h.run(t, 0, "", "cache", "create", "c")
	for want, args := range map[string][]string{"piped": {"-"}, "-": {"--", "-"}} {
		h.run(t, 0, "piped", append([]string{"cache", "put", "c", "k"}, args...)...)
		h.run(t, 1, "", "cache", "put", "c", "k", "-")
		if got := h.run(t, 0, "", "cache", "get", "c", "k", "-o", "raw").out.String(); got != want {
			t.Errorf("%q: stored %q, want %q", args, got, want)
		}
	}
}

func TestAmbiguousNumbersAreRejected(t *testing.T) {
	h := newTestBroker(t, nil)
	for _, flag := range []string{"--shards", "--retain-bytes", "--queue-entries"} {
		if got := h.run(t, 2, "", "stream", "create", "s", flag, "2.000").err.String(); !strings.Contains(got, "2000") {
			t.Errorf("%s: got %q, want the unambiguous spelling", flag, got)
		}
	}
}
