package kubectl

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
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"felix.dev/felix/api/v1alpha1"
)

const token = "eyJhbGciOiJFZERTQSJ9.eyJzdWIiOiJ4In0.c2lnbmF0dXJl"

func TestReport(t *testing.T) {
	w := newTestEnv(t)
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

// reportText returns the concatenated files of a support bundle.
func (w *testEnv) reportText(t *testing.T) string {
	t.Helper()
	file := w.file("report.tar.gz")
	w.ok("report", "--to", file)
	return strings.Join(slices.Collect(maps.Values(untar(t, file))), "\n")
}

func TestReportRedactsEveryPodTemplate(t *testing.T) {
	const container = `{"containers":[{"name":"felix",
		"env":[{"name":"AWS_SECRET_ACCESS_KEY","value":"leak-env-ID"},{"name":"REGION","value":"kept-ID"}],
		"args":["--token","leak-flag-ID"],
		"startupProbe":{"httpGet":{"port":80,"httpHeaders":[{"name":"X-Api-Key","value":"leak-probe-ID"}]}},
		"lifecycle":{"preStop":{"exec":{"command":["stop","--password","leak-hook-ID"]}}}}]}`
	const unparsable = `{"priority":"high","containers":[{"env":[{"name":"PASSWORD","value":"leak-unparsable-ID"}]}]}`
	annotations := func(id string) map[string]string {
		return map[string]string{"example.com/credentials": "leak-annotation-" + id, corev1.LastAppliedConfigAnnotation: "leak-applied-" + id}
	}
	for _, patch := range []string{container, unparsable} {
		spec := func(id string) *runtime.RawExtension {
			return &runtime.RawExtension{Raw: []byte(strings.ReplaceAll(patch, "ID", id))}
		}
		w, b := newTestEnv(t), broker()
		b.Annotations = annotations("object")
		b.Spec.PodTemplate = &v1alpha1.PodTemplate{Annotations: annotations("broker"), Spec: spec("broker")}
		b.Spec.Backup = &v1alpha1.Backup{PodTemplate: &v1alpha1.JobPodTemplate{Annotations: annotations("backup"), Spec: spec("backup")}}
		b.Spec.Restore = &v1alpha1.Restore{PodTemplate: &v1alpha1.JobPodTemplate{Annotations: annotations("restore"), Spec: spec("restore")}}
		b.Spec.Listeners = []v1alpha1.Listener{{Name: "outside", Annotations: annotations("listener")}}
		b.Spec.Kafka = &v1alpha1.KafkaListener{Annotations: annotations("kafka")}
		w.put(b)
		text := w.reportText(t)
		for line := range strings.Lines(text) {
			if strings.Contains(line, "leak-") {
				t.Errorf("the bundle contains a secret: %s", strings.TrimSpace(line))
			}
		}
		if n := strings.Count(text, "kept-"); patch == container && n != 3 {
			t.Errorf("the bundle contains %d harmless variables, want 3", n)
		}
	}
}

func TestReportIncludesCacheEvents(t *testing.T) {
	w := newTestEnv(t)
	w.put(&corev1.Event{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Event"}, ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "e"},
		InvolvedObject: corev1.ObjectReference{Kind: v1alpha1.CacheKind, Name: "sessions"}, Message: "created",
	})
	if !strings.Contains(w.reportText(t), "FelixCache/sessions: created") {
		t.Error("the bundle lacks the event")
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
	w := newTestEnv(t)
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
