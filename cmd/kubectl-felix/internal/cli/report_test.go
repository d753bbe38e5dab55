package cli

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const token = "eyJhbGciOiJFZERTQSJ9.eyJzdWIiOiJ4In0.c2lnbmF0dXJl"

func TestReport(t *testing.T) {
	w := newWorld(t)
	w.SetLog("felix-0", "started\nbearer "+token+"\npostgres://app:hunter22@db/felix\n")
	w.Brokers.SetMetrics("felix_connections 3\n")
	file := w.file("report.tar.gz")
	if out := w.ok("report", "--to", file); !strings.Contains(out, "report.tar.gz: ") {
		t.Errorf("report: %s", out)
	}
	files := untar(t, file)
	const folder = "felix-report-felix-20261130-120000/"
	var names []string
	for _, n := range slices.Sorted(maps.Keys(files)) {
		names = append(names, strings.TrimPrefix(n, folder))
	}
	want := []string{
		"brokers/felix-0-readers.json", "brokers/felix-0-streams.json", "brokers/felix-1-readers.json", "brokers/felix-1-streams.json",
		"brokers/felix-2-readers.json", "brokers/felix-2-streams.json", "claims/data-felix-0.yaml", "claims/data-felix-1.yaml", "claims/data-felix-2.yaml",
		"cluster.json", "configuration/felix.yaml", "events.txt", "felixbroker.yaml", "logs/felix-0.txt", "logs/felix-1.txt", "logs/felix-2.txt",
		"metrics/felix-0.txt", "metrics/felix-1.txt", "metrics/felix-2.txt", "not-in-it.txt", "pods/felix-0.yaml", "pods/felix-1.yaml", "pods/felix-2.yaml",
		"status.txt", "streams/images.yaml", "streams/orders.yaml", "version.txt",
	}
	if diff := cmp.Diff(want, names); diff != "" {
		t.Errorf("files (-want +got):\n%s", diff)
	}
	for name, text := range files {
		for _, secret := range []string{token, "hunter22", "PRIVATE KEY", string(w.Brokers.Certificates.OperatorKey[40:60])} {
			if strings.Contains(text, secret) {
				t.Errorf("%s has the secret %q", name, secret)
			}
		}
	}
	w.fails("file exists", "report", "--to", file)

	w.Deny("list pods", "list events", "get secrets", "get configmaps")
	r := w.run("report", "--to", w.file("less.tar.gz"))
	if r.status != 0 || !strings.Contains(r.stderr, "not collected: events: missing permission to list events in namespace shop") {
		t.Errorf("report with less: %+v", r)
	}
}

func untar(t *testing.T, file string) map[string]string {
	t.Helper()
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	z, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	r := tar.NewReader(z)
	for {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(r)
		if err != nil {
			t.Fatal(err)
		}
		files[h.Name] = string(text)
	}
}

func TestLogs(t *testing.T) {
	w := newWorld(t)
	w.SetLog("felix-0", "a\nb\n")
	w.SetLog("felix-1", "c\n")
	if out := w.ok("logs"); out != "felix-0 a\nfelix-0 b\nfelix-1 c\n" {
		t.Errorf("logs: %q", out)
	}
	if out := w.ok("logs", "--pod", "felix-1"); out != "c\n" {
		t.Errorf("logs of one: %q", out)
	}
	if r := w.run("logs", "-f", "--pod", "felix-1"); r.status != 0 || r.stdout != "c\n" || !strings.Contains(r.stderr, "felix-1: log stream ended") {
		t.Errorf("a log that ends: %+v", r)
	}
	w.put(pod(broker(), 2, false))
	if r := w.run("logs"); r.status != 0 || r.stderr != "felix-2: Pending: no node has its volume\nfelix-2: no log lines found\n" {
		t.Errorf("logs of a pod that waits: %+v", r)
	}
	w.Deny("get pods/log")
	w.fails("missing permission to get pods/log felix-0 in namespace shop", "logs")
}
