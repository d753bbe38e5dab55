package desired

import (
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
	felix "felix.dev/felix/broker"
	"felix.dev/felix/broker/wire"
)

// loadConfig parses the configuration as a broker does, and adds the settings that pods pass as arguments.
func loadConfig(t *testing.T, b *v1alpha1.FelixBroker, f Facts) felix.Config {
	t.Helper()
	cm, _, err := ConfigMap(b, f)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), configKey)
	if err := os.WriteFile(path, []byte(cm.Data[configKey]), 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := felix.ReadConfig(path)
	if err != nil {
		t.Fatalf("a broker cannot read its configuration: %v", err)
	}
	c.NodeID = PodName(b, 0)
	c.Advertise = PodHost(b, c.NodeID) + portSuffix(QUICPort(b))
	if c.Cluster == nil {
		return c
	}
	c.Cluster.Advertise = PodHost(b, c.NodeID) + portSuffix(PortPeer)
	return c
}

// Brokers must start with every spec that passes admission.
func TestBrokersAcceptConfiguration(t *testing.T) {
	huge := *resource.NewQuantity(math.MaxInt64, resource.BinarySI)
	cases := map[string]func(*v1alpha1.FelixBroker){
		"defaults": func(*v1alpha1.FelixBroker) {},
		"in memory": func(b *v1alpha1.FelixBroker) {
			b.Spec.Storage = nil
		},
		"one broker": func(b *v1alpha1.FelixBroker) {
			b.Spec.Replicas, b.Spec.Voters = new(int32(1)), new(int32(1))
			b.Spec.Quorum = &v1alpha1.Quorum{ReplicationFactor: new(int32(1)), Groups: new(int32(1))}
		},
		"smallest": func(b *v1alpha1.FelixBroker) {
			b.Spec.Delivery = v1alpha1.Delivery{
				SubscriberQueue:     v1alpha1.SubscriberQueue{Capacity: 1, MaxBytes: resource.MustParse("1"), OnFull: v1alpha1.QueueBlock},
				SlowConsumerTimeout: metav1.Duration{Duration: 1}, PollInterval: metav1.Duration{Duration: 1},
				Egress:      v1alpha1.Egress{MaxBytesPerConnection: resource.MustParse("1")},
				Lanes:       v1alpha1.Lanes{Count: 1, ShardPolicy: v1alpha1.LaneRoundRobinPin},
				FanoutBatch: v1alpha1.FanoutBatch{MaxEvents: 1, MaxBytes: resource.MustParse("1m")}, ReplayRingMaxBytes: resource.MustParse("1"),
			}
		},
		"largest": func(b *v1alpha1.FelixBroker) {
			b.Spec.Replicas, b.Spec.Voters = new(int32(99)), new(int32(5))
			b.Spec.Quorum = &v1alpha1.Quorum{ReplicationFactor: new(int32(5)), Groups: new(int32(64))}
			b.Spec.Delivery = v1alpha1.Delivery{
				SubscriberQueue:     v1alpha1.SubscriberQueue{Capacity: 1 << 20, MaxBytes: huge, OnFull: v1alpha1.QueueCatchUp},
				SlowConsumerTimeout: metav1.Duration{Duration: 1 << 60}, PollInterval: metav1.Duration{Duration: 1 << 60},
				Egress:      v1alpha1.Egress{MaxBytesPerConnection: huge},
				Lanes:       v1alpha1.Lanes{Count: 64, ShardPolicy: v1alpha1.LaneSubscriberIDHash},
				FanoutBatch: v1alpha1.FanoutBatch{MaxEvents: 65536, MaxBytes: huge}, ReplayRingMaxBytes: huge,
			}
		},
		"clients with certificates": func(b *v1alpha1.FelixBroker) { b.Spec.TLS.ClientAuth = v1alpha1.ClientAuthOptional },
		"another port":              func(b *v1alpha1.FelixBroker) { b.Spec.Listeners = []v1alpha1.Listener{{Name: "x", Port: 65535}} },
	}
	for name, change := range cases {
		for _, id := range []string{"", "c1"} {
			t.Run(name+" "+id, func(t *testing.T) {
				c := loadConfig(t, broker(change), facts(func(f *Facts) { f.ClusterID = id }))
				if err := c.Validate(); err != nil {
					t.Errorf("a broker refuses its configuration: %v", err)
				}
			})
		}
	}
}

func TestConfigurationMatchesSpec(t *testing.T) {
	b := fullBroker()
	c := loadConfig(t, b, facts())
	type said struct {
		Listen, Audience, ClientAuth, ClientCA, AdminCA, OnFull, Policy string
		Entries, Lanes, Groups, Replicas, Voters                        int
		QueueBytes                                                      int64
		Spread                                                          bool
		Shutdown                                                        time.Duration
	}
	got := said{
		Listen: c.Listen, Audience: c.Auth.Kubernetes.Audience, ClientAuth: c.TLS.ClientAuth, ClientCA: c.TLS.ClientCAFile,
		AdminCA: c.Admin.ClientCAFile, OnFull: c.Streams.OnFull, Policy: c.Egress.LanePolicy,
		Entries: c.Streams.QueueEntries, Lanes: c.Egress.Lanes, Groups: c.Cluster.Groups, Replicas: c.Cluster.Replicas,
		Voters: c.Cluster.Voters, QueueBytes: c.Streams.QueueBytes, Spread: c.Egress.SpreadConnections,
		Shutdown: time.Duration(c.ShutdownTimeout),
	}
	want := said{
		Listen: ":5000", Audience: "felix.dev/shop/events", ClientAuth: "Required", ClientCA: "/etc/felix/tls/server/ca.crt",
		AdminCA: "/etc/felix/tls/peer/ca.crt", OnFull: "CatchUp", Policy: "ConnectionIDHash",
		Entries: 100, Lanes: 8, Groups: 16, Replicas: 5, Voters: 5, QueueBytes: 1 << 20, Spread: true, Shutdown: shutdownTimeout,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("configuration (-want +got):\n%s", diff)
	}
}

// A batch must fit in a wire frame.
func TestBatchBytesFitAFrame(t *testing.T) {
	if maxBatchBytes != wire.MaxRecordsBytes {
		t.Errorf("maxBatchBytes is %d, and a frame takes %d", maxBatchBytes, wire.MaxRecordsBytes)
	}
	b := broker(func(b *v1alpha1.FelixBroker) { b.Spec.Delivery.FanoutBatch.MaxBytes = resource.MustParse("17Mi") })
	if _, problems := objects(t, b, facts()); len(problems) != 1 || problems[0].Field != "spec.delivery.fanoutBatch.maxBytes" {
		t.Errorf("problems are %+v, want one that says that batches are smaller", problems)
	}
}

// An existing cluster is never bootstrapped again, unless its brokers have no storage.
func TestBootstrapBroker(t *testing.T) {
	memory := func(b *v1alpha1.FelixBroker) { b.Spec.Storage = nil }
	for name, c := range map[string]struct {
		broker *v1alpha1.FelixBroker
		id     string
		want   string
	}{
		"new":              {broker(), "", "events-0"},
		"formed":           {broker(), "c1", ""},
		"formed in memory": {broker(memory), "c1", "events-0"},
	} {
		t.Run(name, func(t *testing.T) {
			got := loadConfig(t, c.broker, facts(func(f *Facts) { f.ClusterID = c.id })).Cluster.Founder
			if got != c.want {
				t.Errorf("founder is %q, want %q", got, c.want)
			}
		})
	}
}

// A new hash restarts the brokers, so scaling, bootstrapping and the planner's runtime changes must not affect it.
func TestConfigHash(t *testing.T) {
	hash := func(b *v1alpha1.FelixBroker, f Facts) string {
		_, h, err := ConfigMap(b, f)
		if err != nil {
			t.Fatal(err)
		}
		return h
	}
	was := hash(broker(), facts())
	for name, c := range map[string]struct {
		broker *v1alpha1.FelixBroker
		facts  Facts
		same   bool
	}{
		"founding":            {broker(), facts(func(f *Facts) { f.ClusterID = "" }), true},
		"more brokers":        {broker(func(b *v1alpha1.FelixBroker) { b.Spec.Replicas = new(int32(7)) }), facts(func(f *Facts) { f.Replicas = 7 }), true},
		"voters":              {broker(func(b *v1alpha1.FelixBroker) { b.Spec.Replicas, b.Spec.Voters = new(int32(5)), new(int32(5)) }), facts(), true},
		"replication factor":  {broker(func(b *v1alpha1.FelixBroker) { b.Spec.Quorum = &v1alpha1.Quorum{ReplicationFactor: new(int32(1))} }), facts(), true},
		"image":               {broker(func(b *v1alpha1.FelixBroker) { b.Spec.Image = "other" }), facts(), true},
		"queue":               {broker(func(b *v1alpha1.FelixBroker) { b.Spec.Delivery.SubscriberQueue.Capacity = 1 }), facts(), false},
		"client certificates": {broker(func(b *v1alpha1.FelixBroker) { b.Spec.TLS.ClientAuth = v1alpha1.ClientAuthRequired }), facts(), false},
	} {
		t.Run(name, func(t *testing.T) {
			if got := hash(c.broker, c.facts); (got == was) != c.same {
				t.Errorf("hash is %s, was %s; want the same: %v", got, was, c.same)
			}
		})
	}
}

func TestDefaultDurabilityIsRenderedOnlyIfSet(t *testing.T) {
	for _, durability := range []string{"", "Quorum"} {
		b := broker()
		b.Spec.DefaultDurability = durability
		text, err := configOf(b, facts()).marshal()
		if got, want := strings.Contains(string(text), "\n  default_durability: "+durability), durability != ""; err != nil || got != want {
			t.Errorf("render %q: got the key %t and %v, want %t", durability, got, err, want)
		}
	}
}
