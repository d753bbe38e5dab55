package kube_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/cli/kubectl/kube"
	"felix.dev/felix/internal/cli/kubectl/kube/kubetest"
	"felix.dev/felix/internal/testkit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func connected(t *testing.T) (*kubetest.Server, *kube.API, context.Context) {
	t.Helper()
	s, err := kubetest.New()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	api, err := kube.Connect(s.Config(), "shop", "test")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	t.Cleanup(cancel)
	return s, api, ctx
}

func TestDeniedErrorNamesPermission(t *testing.T) {
	s, api, ctx := connected(t)
	s.Deny("list felixstreams", "create pods/portforward", "delete pods", "create serviceaccounts/token")
	b := &v1alpha1.FelixBroker{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "felix"}}
	ca := &corev1.ConfigMap{TypeMeta: metav1.TypeMeta{Kind: "ConfigMap"}, ObjectMeta: metav1.ObjectMeta{Name: "felix-ca"}}
	ca.Data = map[string]string{"ca.crt": string(s.Brokers.Certificates.CA)}
	pod := &corev1.Pod{TypeMeta: metav1.TypeMeta{Kind: "Pod"}, ObjectMeta: metav1.ObjectMeta{Name: "felix-0"}}
	if err := errors.Join(s.Put(ca), s.Put(pod)); err != nil {
		t.Fatal(err)
	}
	_, list := api.Streams(ctx, "felix")
	_, dial := api.Dial(ctx, "felix-0", 5001)
	_, token := api.Identify(ctx, b, "watcher")
	for _, c := range []struct {
		err          error
		text, remedy string
	}{
		{list, "missing permission to list felixstreams.felix.dev in namespace shop", "{apiGroups: [felix.dev], resources: [felixstreams], verbs: [list]}"},
		{dial, "missing permission to create pods/portforward felix-0 in namespace shop", `{apiGroups: [""], resources: [pods/portforward], verbs: [create]}`},
		{api.DeletePod(ctx, "felix-0", "u"), "missing permission to delete pods felix-0 in namespace shop", `{apiGroups: [""], resources: [pods], verbs: [delete]}`},
		{token, "missing permission to create serviceaccounts/token watcher in namespace shop", `{apiGroups: [""], resources: [serviceaccounts/token], verbs: [create]}`},
	} {
		denied, ok := errors.AsType[*kube.Denied](c.err)
		if !ok || denied.Error() != c.text || !strings.Contains(denied.Remedy(), c.remedy) {
			t.Errorf("%v, want %q", c.err, c.text)
		}
	}
}

func TestNotFoundErrors(t *testing.T) {
	_, api, ctx := connected(t)
	_, err := api.Broker(ctx, "felix")
	if missing, ok := errors.AsType[*kube.MissingError](err); !ok || missing.Error() != "there is no FelixBroker felix in namespace shop" {
		t.Errorf("%v", err)
	}
	if err := api.DeleteClaim(ctx, "data-felix-0", "u"); err != nil {
		t.Errorf("what is gone is deleted: %v", err)
	}
	if pods, err := api.Pods(ctx, "felix"); err != nil || pods == nil || len(pods) > 0 {
		t.Errorf("no pods were seen: %v, %v", pods, err)
	}
}

func TestMissingErrorNamesKind(t *testing.T) {
	_, api, ctx := connected(t)
	_, job := api.Job(ctx, "backup-1")
	_, cronJob := api.CronJob(ctx, "backup")
	_, volume := api.Volume(ctx, "pv-1")
	for want, err := range map[string]error{
		"there is no Job backup-1 in namespace shop":   job,
		"there is no CronJob backup in namespace shop": cronJob,
		"there is no PersistentVolume pv-1":            volume,
	} {
		if missing, ok := errors.AsType[*kube.MissingError](err); !ok || missing.Error() != want {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// A closed port in the pod is distinguished from a failure to open the tunnel.
func TestDialReportsRefusedConnection(t *testing.T) {
	s, api, ctx := connected(t)
	s.Brokers.SetUnreachable(true)
	c, err := api.Dial(ctx, "felix-0", 5001)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	_, err = c.Read(make([]byte, 1))
	if err == nil || err.Error() != "connect to port 5001 of pod felix-0: connection refused" {
		t.Errorf("read: %v", err)
	}
}

func TestDialWithAnEndedContextStartsNothing(t *testing.T) {
	silent, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	testkit.Must(t, err)
	defer func() { testkit.Must(t, silent.Close()) }()
	api, err := kube.Connect(&rest.Config{Host: "http://" + silent.Addr().String()}, "shop", "test")
	testkit.Must(t, err)
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := api.Dial(ended, "felix-0", 5001); !errors.Is(err, context.Canceled) {
		t.Errorf("Dial: got %v, want %v", err, context.Canceled)
	}
}
