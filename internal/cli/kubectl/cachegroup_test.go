package kubectl

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
)

// sessions is a FelixCache for the cache that serveClients creates.
func sessions() *v1alpha1.FelixCache {
	return &v1alpha1.FelixCache{
		TypeMeta:   metav1.TypeMeta{APIVersion: v1alpha1.GroupVersion.String(), Kind: v1alpha1.CacheKind},
		ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "sessions"},
		Spec:       v1alpha1.FelixCacheSpec{BrokerRef: v1alpha1.BrokerReference{Name: "felix"}, Tenant: "dev", Durability: "Durable", Shards: 2},
		Status: v1alpha1.FelixCacheStatus{
			LogBytes:   new(resource.MustParse("1Ki")),
			Conditions: []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: metav1.ConditionFalse, Reason: v1alpha1.ReasonNoLeader}},
		},
	}
}

func groupOnDemo(verb string, args ...string) []string {
	return append([]string{"group"}, onDemo(verb, args...)...)
}

func TestSubPassesGroupAndTimeFlags(t *testing.T) {
	w := newTestEnv(t)
	w.serveClients()
	w.ok(onDemo("pub", "one", "two")...)
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"--count", "1", "--", "--group", "g"}, "one\n"},
		{[]string{"--count", "1", "--group", "g"}, "two\n"},
		{[]string{"--to-end", "--", "--since", "1h"}, "one\ntwo\n"},
		{[]string{"--count", "1", "--group", "h", "--", "sh", "-c", "cat; echo $0", "--addr"}, "one--addr\n"},
		{[]string{"--count", "1", "--", "--group", "h", "--", "cat"}, "two"},
	} {
		if r := w.run(onDemo("sub", c.args...)...); r.status != 0 || r.stdout != c.want {
			t.Errorf("sub %v: %+v, want %q", c.args, r, c.want)
		}
	}
}

func TestSubRejectsUnusableCommand(t *testing.T) {
	w := newTestEnv(t)
	for want, args := range map[string][]string{
		"--via pod":          {"sub", "orders", "--via=pod", "--group", "g", "--", "cat"},
		"expected a command": {"sub", "orders", "--group", "g", "--"},
	} {
		if r := w.run(args...); r.status != 2 || !strings.Contains(r.stderr, want) {
			t.Errorf("%v: got %+v, want status 2 and %q", args, r, want)
		}
	}
}

func TestGroupCommands(t *testing.T) {
	w := newTestEnv(t)
	w.serveClients()
	w.ok(onDemo("pub", "one", "two")...)
	w.ok(groupOnDemo("create", "g", "--", "--from", "latest")...)
	w.ok(groupOnDemo("seek", "g", "1")...)
	if out := w.ok(onDemo("sub", "--count", "1", "--group", "g")...); out != "two\n" {
		t.Errorf("after the seek: %q", out)
	}
	if out := w.ok(groupOnDemo("describe", "g")...); !strings.Contains(out, "LAG") {
		t.Errorf("describe: %s", out)
	}
	w.ok(groupOnDemo("retries", "g")...)
	w.ok(groupOnDemo("dead-letters", "g")...)
	w.ok(groupOnDemo("redrive", "g", "--", "--all")...)
	w.ok(groupOnDemo("delete", "g")...)
	if r := w.run(groupOnDemo("describe", "g")...); r.status != exitFailure {
		t.Errorf("describe after delete: %+v", r)
	}
	w.fails("expected STREAM GROUP", "group", "describe", "orders")
	w.fails("unknown command", "group", "nonsense")
}

func TestGroupList(t *testing.T) {
	w := newTestEnv(t)
	w.Brokers.SetGroups(admin.ConsumerGroupList{MissingShards: 1, Groups: []admin.ConsumerGroup{{
		Name: admin.Name{Tenant: "shop", Namespace: "default", Stream: "orders"}, Group: "billing\x1b[2J", Lag: 7, InFlight: 2, DeadLetters: 1,
	}}})
	r := w.run("group", "list")
	if !strings.Contains(strings.Join(strings.Fields(r.stdout), " "), "7 2 1") || strings.Contains(r.stdout, "\x1b") || !strings.Contains(r.stderr, "omits 1") {
		t.Errorf("group list: %+v", r)
	}
}

func TestCacheCommands(t *testing.T) {
	w := newTestEnv(t)
	w.serveClients()
	w.put(sessions())
	w.ok("cache", "put", "sessions", "a", "online", "--", "--ttl", "1h")
	if r := w.runWith("from\nstdin", "cache", "put", "sessions", "b"); r.status != 0 {
		t.Errorf("put: %+v", r)
	}
	for key, want := range map[string]string{"a": "online", "b": "from\nstdin"} {
		if out := w.ok("cache", "get", "sessions", key); strings.TrimSuffix(out, "\n") != want {
			t.Errorf("get %s: %q, want %q", key, out, want)
		}
	}
	w.ok("cache", "delete", "sessions", "a")
	if r := w.run("cache", "get", "sessions", "a"); r.status == 0 {
		t.Errorf("get after delete: %+v", r)
	}
	if out := w.ok("cache", "counter", "sessions", "n", "--", "--add", "3"); out != "3\n" {
		t.Errorf("counter: %q", out)
	}
	if out := w.ok("cache", "list", "sessions"); !strings.Contains(out, "\nb ") {
		t.Errorf("list: %q", out)
	}
	w.fails("there is no FelixCache orders", "cache", "get", "orders", "a")
}

func TestCachePodGetsLiteralKeyAndValueOnStdin(t *testing.T) {
	w := newTestEnv(t)
	w.put(sessions())
	w.OnPod = func(p *corev1.Pod) {
		if c := p.Spec.Containers[0]; !c.Stdin || !slices.Equal(c.Args, []string{"cache", "put", "default/sessions", "$$(FELIX_ADDR)"}) {
			t.Errorf("stdin %t, arguments %q", c.Stdin, c.Args)
		}
		kubelet(0)(p)
	}
	w.SetLog("felix-cache-1", "4\n")
	if out := w.ok("cache", "put", "--via=pod", "sessions", "$(FELIX_ADDR)", "secret"); out != "4\n" || w.Stdin("felix-cache-1") != "secret" {
		t.Errorf("printed %q, sent %q", out, w.Stdin("felix-cache-1"))
	}
}

func TestStatusAndStreamsShowCaches(t *testing.T) {
	w := newTestEnv(t)
	w.put(sessions())
	for _, command := range []string{"status", "streams"} {
		if out := strings.Join(strings.Fields(w.ok(command)), " "); !strings.Contains(out, "sessions False Durable 2") || !strings.Contains(out, "NoLeader") {
			t.Errorf("%s: %s", command, out)
		}
		var document struct{ Caches []v1alpha1.FelixCache }
		testkit.Must(t, json.Unmarshal([]byte(w.ok(command, "-o", "json")), &document))
		if len(document.Caches) != 1 {
			t.Errorf("%s -o json has %d caches", command, len(document.Caches))
		}
	}
}
