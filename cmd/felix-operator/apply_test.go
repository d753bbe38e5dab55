package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
)

// fakeAPI is an API server that serves ConfigMaps, and serves FelixStreams only after a number of requests.
type fakeAPI struct {
	mu      sync.Mutex
	unknown int // remaining requests for which the kind is unknown
	answers []metav1.Status
	applied []string
}

func (f *fakeAPI) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	answer := func(status int, body any) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		_ = json.NewEncoder(w).Encode(body)
	}
	group := metav1.APIGroup{Name: "felix.dev", Versions: []metav1.GroupVersionForDiscovery{{GroupVersion: "felix.dev/v1alpha1", Version: "v1alpha1"}}}
	switch path := r.URL.Path; {
	case path == "/api":
		answer(http.StatusOK, metav1.APIVersions{Versions: []string{"v1"}})
	case path == "/apis" && f.unknown > 0:
		f.unknown--
		answer(http.StatusOK, metav1.APIGroupList{})
	case path == "/apis":
		answer(http.StatusOK, metav1.APIGroupList{Groups: []metav1.APIGroup{group}})
	case path == "/apis/felix.dev" && f.unknown == 0:
		answer(http.StatusOK, group)
	case path == "/apis/felix.dev/v1alpha1" && f.unknown == 0:
		answer(http.StatusOK, metav1.APIResourceList{GroupVersion: "felix.dev/v1alpha1", APIResources: []metav1.APIResource{
			{Name: "felixstreams", SingularName: "felixstream", Kind: "FelixStream", Namespaced: true, Verbs: metav1.Verbs{"patch"}},
		}})
	case r.Method == http.MethodPatch && len(f.answers) > 0:
		status := f.answers[0]
		f.answers = f.answers[1:]
		answer(int(status.Code), status)
	case r.Method == http.MethodPatch:
		if !r.URL.Query().Has("dryRun") {
			f.applied = append(f.applied, path+"?"+r.URL.RawQuery)
		}
		answer(http.StatusOK, map[string]any{"apiVersion": "felix.dev/v1alpha1", "kind": "FelixStream", "metadata": map[string]any{"name": "x"}})
	default:
		if f.unknown > 0 {
			f.unknown--
		}
		answer(http.StatusNotFound, metav1.Status{Status: metav1.StatusFailure, Code: http.StatusNotFound, Reason: metav1.StatusReasonNotFound, Message: "no such thing"})
	}
}

func refusal(code int32, reason metav1.StatusReason, message string) metav1.Status {
	return metav1.Status{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Status"},
		Status:   metav1.StatusFailure, Code: code, Reason: reason, Message: message,
	}
}

const streamObject = "apiVersion: felix.dev/v1alpha1\nkind: FelixStream\nmetadata: {name: %s, namespace: shop}\nspec: {}\n---\n"

func write(t *testing.T, text string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "objects.yaml")
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestApply(t *testing.T) {
	forbidden := refusal(http.StatusForbidden, metav1.StatusReasonForbidden, "you may not")
	invalid := refusal(http.StatusUnprocessableEntity, metav1.StatusReasonInvalid, "shards: too many")
	conflict := refusal(http.StatusConflict, metav1.StatusReasonConflict, "replicas is the autoscaler's")
	unknown := refusal(http.StatusInternalServerError, metav1.StatusReasonInternalError, ".spec.shrads: field not declared in schema")
	away := refusal(http.StatusInternalServerError, metav1.StatusReasonInternalError, "etcd is away")
	for _, c := range []struct {
		name    string
		unknown int
		answers []metav1.Status
		settle  time.Duration
		want    string // a substring of the error; empty if both objects are applied
	}{
		{name: "at once"},
		{name: "as the kind is there", unknown: 3},
		{name: "as the server is there", answers: []metav1.Status{away, away}},
		{name: "as the permission is known", answers: []metav1.Status{forbidden, forbidden}, settle: time.Minute},
		{name: "never allowed", answers: []metav1.Status{forbidden}, want: "you may not"},
		{name: "invalid", answers: []metav1.Status{invalid}, want: "shards: too many"},
		{name: "a field that nobody knows", answers: []metav1.Status{unknown}, want: "not declared"},
		{name: "somebody else's field", answers: []metav1.Status{conflict}, settle: time.Minute, want: "the autoscaler's"},
	} {
		t.Run(c.name, func(t *testing.T) {
			api := &fakeAPI{unknown: c.unknown, answers: c.answers}
			server := httptest.NewServer(api)
			defer server.Close()
			file := write(t, fmt.Sprintf(streamObject+streamObject, "orders", "ticks"))
			var out bytes.Buffer
			o := applyOptions{files: []string{file}, fieldManager: "helm", timeout: time.Minute, rejectionGrace: c.settle, retryInterval: time.Millisecond}
			err := applyFiles(t.Context(), &rest.Config{Host: server.URL}, o, &out)
			if c.want != "" {
				if err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), "FelixStream shop/orders") {
					t.Errorf("got %v, want %s", err, c.want)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			slices.Sort(api.applied) // an object that is retried does not delay the next
			const path = "/apis/felix.dev/v1alpha1/namespaces/shop/felixstreams/"
			const query = "?fieldManager=helm"
			if diff := cmp.Diff([]string{path + "orders" + query, path + "ticks" + query}, api.applied); diff != "" {
				t.Errorf("applied (-want +got):\n%s", diff)
			}
			printed := strings.Join(slices.Sorted(strings.Lines(out.String())), "")
			if want := "FelixStream shop/orders applied\nFelixStream shop/ticks applied\n"; printed != want {
				t.Errorf("printed %q, want %q", out.String(), want)
			}
		})
	}
}

func TestApplyGivesUp(t *testing.T) {
	server := httptest.NewServer(&fakeAPI{unknown: 1 << 30})
	defer server.Close()
	o := applyOptions{files: []string{write(t, fmt.Sprintf(streamObject, "orders"))}, fieldManager: "helm", timeout: 50 * time.Millisecond, retryInterval: time.Millisecond}
	if err := applyFiles(t.Context(), &rest.Config{Host: server.URL}, o, &bytes.Buffer{}); err == nil {
		t.Error("a kind that is never there was applied")
	}
}

func TestReadObjects(t *testing.T) {
	for _, c := range []struct{ name, text, want string }{
		{"none", "---\n---\n", ""},
		{"UTF-32", "\xff\xfe\x00\x00", "UTF-32"},
		{"not yaml", "a: [", "objects.yaml"},
		{"no object", "a: b", "is missing"},
	} {
		objects, err := readObjects([]string{write(t, c.text)})
		if c.want == "" && (err != nil || len(objects) > 0) || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: %v, %v", c.name, objects, err)
		}
	}
	if _, err := readObjects([]string{filepath.Join(t.TempDir(), "gone")}); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a file that is not there: %v", err)
	}
}

func TestRunApply(t *testing.T) {
	nowhere := func() (*rest.Config, error) { return nil, errors.New("no cluster is named") }
	for _, c := range []struct {
		args           []string
		status         int
		stdout, stderr string
	}{
		{args: []string{"--help"}, stdout: "--field-manager"},
		{status: exitUsage, stderr: "at least one file is required"},
		{args: []string{"--timeout=0s", "x"}, status: exitUsage, stderr: "--timeout"},
		{args: []string{"--nope"}, status: exitUsage, stderr: "unknown flag"},
		{args: []string{"x"}, status: exitFailure, stderr: "no cluster is named"},
	} {
		var stdout, stderr bytes.Buffer
		if got := run(t.Context(), append([]string{applyCommand}, c.args...), &stdout, &stderr, nowhere); got != c.status {
			t.Errorf("%v: exit status %d, want %d", c.args, got, c.status)
		}
		if !strings.Contains(stdout.String(), c.stdout) || !strings.Contains(stderr.String(), c.stderr) {
			t.Errorf("%v: printed %q, %q", c.args, stdout.String(), stderr.String())
		}
	}
}
