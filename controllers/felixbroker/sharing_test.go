package felixbroker

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/testkit"
)

func TestOtherNamespacesRecordsProtectTheBroker(t *testing.T) {
	ref := v1alpha1.BrokerReference{Namespace: "ns", Name: "fx"}
	stream := func(namespace string, ref v1alpha1.BrokerReference, id string) client.Object {
		return &v1alpha1.FelixStream{
			ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "orders"},
			Spec:       v1alpha1.FelixStreamSpec{BrokerRef: ref}, Status: v1alpha1.FelixStreamStatus{StreamID: id},
		}
	}
	cache := &v1alpha1.FelixCache{
		ObjectMeta: metav1.ObjectMeta{Namespace: "team", Name: "sessions"},
		Spec:       v1alpha1.FelixCacheSpec{BrokerRef: ref}, Status: v1alpha1.FelixCacheStatus{CacheID: "id"},
	}
	deletes := func(b *v1alpha1.FelixBroker) { b.Spec.DeletionPolicy = v1alpha1.BrokerDelete }
	deletesVolumes := func(b *v1alpha1.FelixBroker) {
		deletes(b)
		b.Spec.Storage.WhenDeleted = v1alpha1.ClaimDelete
	}
	unchanged := func(*v1alpha1.FelixBroker) {}
	for name, c := range map[string]struct {
		object client.Object
		edit   func(*v1alpha1.FelixBroker)
		want   string
	}{
		"a stream":                      {stream("team", ref, "id"), unchanged, "team/orders"},
		"a cache":                       {cache, unchanged, "team/sessions"},
		"volumes that would be deleted": {stream("team", ref, "id"), deletesVolumes, "whenDeleted to Retain"},
		"volumes that stay":             {stream("team", ref, "id"), deletes, ""},
		"a stream that was not created": {stream("team", ref, ""), unchanged, ""},
		"a team's own FelixBroker":      {stream("team", v1alpha1.BrokerReference{Name: "fx"}, "id"), unchanged, ""},
		"a stream on other brokers":     {stream("ns", v1alpha1.BrokerReference{Namespace: "other", Name: "fx"}, "id"), unchanged, ""},
	} {
		t.Run(name, func(t *testing.T) {
			b := newFixture(t, interceptor.Funcs{}, newBroker(c.edit), c.object)
			b.ready()
			testkit.Must(t, b.api.Delete(t.Context(), b.broker()))
			got, err := b.r.finalizeDeletion(t.Context(), b.broker())
			if err != nil || !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
				t.Errorf("delete the FelixBroker: got %q and %v, want a blocker with %q", got, err, c.want)
			}
		})
	}
}
