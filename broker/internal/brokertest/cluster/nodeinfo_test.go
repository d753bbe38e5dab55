package cluster

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// Any broker reports every member's socket buffers, disk space, certificate expiry and trusted CAs.
func TestNodeInfo(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.NewCluster(t)
		ca := testkit.NewCA(t, "clients")
		file := t.TempDir() + "/ca.crt"
		testkit.WriteCAs(t, file, ca)
		a := brokertest.AddMember(c, "a").Start()
		b := brokertest.AddMember(c, "b", func(cfg *broker.Config) {
			cfg.Admin = broker.Admin{Listen: "127.0.0.1:0", TLS: true, ClientCAFile: file}
		}).Start()
		ctx := brokertest.Bounded(t)
		api := parts.Of(a.Broker()).ClusterAPI
		var of map[string]*admin.BrokerFacts
		testkit.Eventually(t, "both say what they are on, and are ready", func() bool {
			for _, m := range []*simcluster.Node{a, b} {
				parts.Of(m.Broker()).NodeInfo.Sample() // normally runs every few seconds
			}
			st, err := api.ClusterStatus(ctx)
			if err != nil {
				t.Fatal(err)
			}
			of = map[string]*admin.BrokerFacts{}
			for i := range st.Brokers {
				of[st.Brokers[i].Node] = st.Brokers[i].Facts
			}
			return of["a"] != nil && of["b"] != nil && of["a"].Ready && of["b"].Ready
		})
		for node, f := range of {
			if f.Started.IsZero() || f.UDP.Wanted == 0 || f.UDP.Receive == 0 || f.UDP.Send == 0 {
				t.Errorf("%s: %+v", node, f)
			}
			if f.Disk.Total == 0 || f.Disk.Free == 0 || f.Disk.Full || f.Disk.Problem != "" {
				t.Errorf("%s: disk %+v", node, f.Disk)
			}
			if len(f.Certificates) < 2 || f.Certificates[0].Name != "server" || f.Certificates[1].Name != "peer" {
				t.Fatalf("%s: %+v", node, f.Certificates)
			}
			for _, k := range f.Certificates[:2] {
				if k.Serial == "" || k.NotAfter.IsZero() {
					t.Errorf("%s: %+v", node, k)
				}
			}
			if len(f.Certificates[1].Trusts) != 1 {
				t.Errorf("%s: %+v", node, f.Certificates[1])
			}
		}
		if len(of["a"].Certificates) != 2 {
			t.Errorf("a: %+v", of["a"].Certificates)
		}
		last := of["b"].Certificates[len(of["b"].Certificates)-1]
		if last.Name != "admin" || !slices.Equal(last.Trusts, []string{ca.Cert().SerialNumber.Text(16)}) {
			t.Errorf("b: %+v", last)
		}
	})
}

// A broker counts what it has to do: nobody has to be asked but itself.
func TestLoad(t *testing.T) {
	r := brokertest.StartDev(t, t.TempDir())
	c := r.Client()
	before := parts.Of(r.Broker).NodeInfo.Report().Load
	brokertest.PublishNumbers(t, c, "demo", 0, 100)
	brokertest.ReadNumbers(t, c, "demo", client.Earliest(), 0, 100)
	parts.Of(r.Broker).NodeInfo.Sample()
	testkit.Eventually(t, "what was delivered is counted", func() bool { return parts.Of(r.Broker).NodeInfo.Report().Load.EgressBytes > before.EgressBytes })
	after := parts.Of(r.Broker).NodeInfo.Report().Load
	if got := after.IngressBytes - before.IngressBytes; got != 190 { // ten one-digit and ninety two-digit payloads
		t.Errorf("%d bytes published, want 190", got)
	}
	if after.CPUSeconds <= before.CPUSeconds || !after.At.After(before.At) {
		t.Errorf("before %+v, after %+v", before, after)
	}
	if after.QueueFill < 0 || after.QueueFill > 1 {
		t.Errorf("queues are %v full", after.QueueFill)
	}
}

// A stream's status lists the replicas of its shards.
func TestShardsHaveReplicas(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.NewCluster(t)
		a := brokertest.AddMember(c, "a").Start()
		brokertest.AddMember(c, "b").Start()
		brokertest.AddMember(c, "z").Start()
		c.AwaitInSync()
		ctx := brokertest.Bounded(t)
		owner := admin.Owner{Namespace: "shop", Name: "orders", UID: "u-1"}
		for _, durability := range []catalog.Durability{catalog.Quorum, catalog.Durable} {
			name := brokertest.Named("s-" + string(durability))
			st, _, err := a.Broker().Admin().CreateStream(ctx, admin.StreamSpec{Name: name, Durability: string(durability), Shards: 2, Owner: owner}, "")
			if err != nil || st.Spec.Owner != owner {
				t.Fatalf("got %+v, %v", st.Spec.Owner, err)
			}
			want := map[catalog.Durability]int{catalog.Quorum: 3, catalog.Durable: 1}[durability]
			testkit.Eventually(t, "all replicas are in sync", func() bool {
				st, err := a.Broker().Admin().Stream(ctx, name)
				if err != nil {
					t.Fatal(err)
				}
				for _, k := range st.Shards {
					if len(k.Replicas) != want || len(k.InSync) != want {
						return false
					}
				}
				return st.Spec.Owner == owner
			})
		}
	})
}

func TestNodeInfoReportsKernelBuffers(t *testing.T) {
	t.Parallel()
	info := parts.Of(brokertest.StartDev(t, t.TempDir()).Broker).NodeInfo
	info.Sample()
	if buffers := info.Report().UDP; buffers.Wanted == 0 || (buffers.Receive > 0) != brokertest.KnowsBufferSizes || (buffers.Send > 0) != brokertest.KnowsBufferSizes {
		t.Errorf("UDP buffers: got %+v, want a requested size, and effective sizes only on Linux", buffers)
	}
}

// A file that cannot be reloaded is reported for its certificate until the file is valid again.
func TestCertificateReloadErrorsAreReported(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		dir, ca := t.TempDir(), testkit.NewCA(t, "public")
		public, adminCA := filepath.Join(dir, "public.pem"), filepath.Join(dir, "admin.crt")
		cert, key := testkit.EncodePEM(t, ca.Server("*.example.com"))
		testkit.Must(t, os.WriteFile(public, append(cert, key...), 0o600))
		testkit.WriteCAs(t, adminCA, ca)
		var used broker.Config
		b := brokertest.AddMember(brokertest.NewCluster(t), "a", func(cfg *broker.Config) {
			cfg.TLS.PublicCertFile, cfg.TLS.PublicKeyFile = public, public
			cfg.Admin = broker.Admin{Listen: "127.0.0.1:0", TLS: true, ClientCAFile: adminCA}
			used = *cfg
		}).Start().Broker()
		problemsAfterWrite := func(file string, content []byte) map[string]string {
			testkit.Must(t, os.WriteFile(file, content, 0o600))
			time.Sleep(2 * time.Second) // exceeds the interval between two checks of a file
			parts.Of(b).NodeInfo.Sample()
			st, err := parts.Of(b).ClusterAPI.ClusterStatus(brokertest.Bounded(t))
			testkit.Must(t, err)
			problems := map[string]string{}
			for _, c := range st.Brokers[0].Facts.Certificates {
				if c.Problem != "" {
					problems[c.Name] = c.Problem
				}
			}
			return problems
		}
		for _, tc := range []struct{ name, file string }{
			{"server", used.TLS.CertFile},
			{"server", public},
			{"peer", used.Cluster.KeyFile},
			{"peer", used.Cluster.CAFile},
			{"admin", adminCA},
		} {
			valid, err := os.ReadFile(tc.file)
			testkit.Must(t, err)
			if got := problemsAfterWrite(tc.file, []byte("invalid")); len(got) != 1 || !strings.Contains(got[tc.name], tc.file) {
				t.Errorf("%s is invalid: got %q, want one problem for %s", tc.file, got, tc.name)
			}
			if got := problemsAfterWrite(tc.file, valid); len(got) != 0 {
				t.Errorf("%s is valid again: got %q", tc.file, got)
			}
		}
	})
}
