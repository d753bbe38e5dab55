package clients

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/kafkatest"
)

func (n *node) adminAs(account string) *admin.Client {
	c := n.http()
	c.Token = kubeToken(account)
	return c
}

// storagePaths returns each way in which the ServiceAccount TEAM:admin can add data named s to its tenant.
func storagePaths(n *node) map[string]func(team string) error {
	spec := func(team string) admin.StreamSpec {
		return admin.StreamSpec{Name: admin.Name{Tenant: team, Namespace: "default", Stream: "s"}}
	}
	kafka := func(team string) *kafkatest.Client { return dialKafka(n.t, n.broker, team, kubeToken(team+":admin")) }
	return map[string]func(string) error{
		"stream": func(team string) error {
			_, _, err := n.adminAs(team+":admin").CreateStream(n.ctx(), spec(team), "")
			return err
		},
		"cache": func(team string) error {
			_, _, err := n.adminAs(team+":admin").CreateCache(n.ctx(), admin.CacheSpec{CacheName: admin.CacheName{Tenant: team, Cache: "s"}}, "")
			return err
		},
		"restore": func(team string) error {
			return errorOnly(n.adminAs(team+":admin").BeginRestore(n.ctx(), admin.RestoreRequest{Spec: spec(team), Source: "backup", FirstOffsets: []uint64{0}}))
		},
		"CreateTopics": func(team string) error {
			r, err := kafkatest.Call[*kmsg.CreateTopicsResponse](n.ctx(), kafka(team), &kmsg.CreateTopicsRequest{
				Version: 5, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "s", NumPartitions: 1, ReplicationFactor: 1}},
			})
			if err != nil || r.Topics[0].ErrorCode == 0 {
				return err
			}
			return fmt.Errorf("%w: %s", kerr.ErrorForCode(r.Topics[0].ErrorCode), *r.Topics[0].ErrorMessage)
		},
		"Metadata": func(team string) error {
			r, err := kafkatest.Call[*kmsg.MetadataResponse](n.ctx(), kafka(team), &kmsg.MetadataRequest{
				Version: 8, AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: new("s")}},
			})
			testkit.Must(n.t, err)
			return kerr.ErrorForCode(r.Topics[0].ErrorCode)
		},
		"JoinGroup": func(team string) error {
			m := &kafkatest.Member{Client: kafka(team), Group: "g"}
			if _, err := m.Join(n.ctx(), "s", 1, time.Minute); !errors.Is(err, kerr.MemberIDRequired) {
				return err
			}
			return nil
		},
	}
}

func TestStoringDataNeedsAGrantFromTheBrokersNamespace(t *testing.T) {
	t.Parallel()
	kube := startKubeAPI(t)
	n := startNode(t, withPlainKafka, kube.withAuth(time.Minute))
	kube.allow(true, "prod:owner manage felixbrokers prod/broker", "prod:owner manage felixstreams lent/owned",
		"granted:admin store felixbrokers prod/broker", "viewer:admin get felixbrokers prod/broker")
	owner := n.adminAs("prod:owner")
	_, _, err := owner.CreateStream(n.ctx(), admin.StreamSpec{
		Name: admin.Name{Tenant: "lent", Stream: "owned"}, Owner: admin.Owner{Namespace: "prod", Name: "owned", UID: "1"},
	}, "")
	testkit.Must(t, err)
	for path, store := range storagePaths(n) {
		// The brokers run in prod, dev already has a stream, and lent is only the tenant of a FelixStream in prod.
		for team, allowed := range map[string]bool{"prod": true, "dev": true, "granted": true, "other": false, "viewer": false, "lent": path == "JoinGroup"} {
			for _, rule := range []string{"manage felixstreams", "publish felixstreams", "subscribe felixstreams", "manage felixcaches"} {
				kube.allow(true, team+":admin "+rule+" "+team+"/s")
			}
			err := store(team)
			if allowed && err != nil || !allowed && !isDenial(err) {
				t.Fatalf("%s by %s: got %v, want allowed=%v", path, team, err, allowed)
			}
			message := fmt.Sprint(err)
			if path == "Metadata" || path == "JoinGroup" { // these responses have no message
				message = fmt.Sprint(n.log.with("storage denied"))
			}
			if want := "in namespace prod with the rule {apiGroups: [felix.dev], resources: [felixbrokers], verbs: [store]}"; !allowed && !strings.Contains(message, want) {
				t.Errorf("%s by %s: got message %q, want %q in it", path, team, message, want)
			}
			if got, want := deleteAllNamed(n, owner, "s") == 1, allowed && path != "JoinGroup"; got != want {
				t.Errorf("%s by %s: the owner found the data: %v, want %v", path, team, got, want)
			}
		}
	}
}

func TestEvictedNamespaceCannotAddToItsData(t *testing.T) {
	t.Parallel()
	kube := startKubeAPI(t)
	n := startNode(t, withPlainKafka, kube.withAuth(time.Minute))
	kube.allow(true, "system:serviceaccounts:dev evicted felixbrokers prod/broker", "friend:admin manage felixstreams dev/s")
	for _, rule := range []string{"manage felixstreams", "publish felixstreams", "subscribe felixstreams", "manage felixcaches"} {
		kube.allow(true, "dev:admin "+rule+" dev/s")
	}
	for path, store := range storagePaths(n) {
		if err := store("dev"); !isDenial(err) {
			t.Errorf("%s: got %v, want a denial", path, err)
		}
	}
	delegate := func() error {
		_, _, err := n.adminAs("friend:admin").CreateStream(n.ctx(), admin.StreamSpec{Name: brokertest.Named("s")}, "")
		return err
	}
	if err := delegate(); !isDenial(err) {
		t.Errorf("create through another namespace's ServiceAccount: got %v, want a denial", err)
	}
	kube.allow(true, "system:serviceaccounts:dev store felixbrokers prod/broker")
	testkit.Eventually(t, "a group with both verbs is exempt", func() bool { return delegate() == nil })
}

// deleteAllNamed deletes the streams and caches with a name in all tenants, and returns their number.
func deleteAllNamed(n *node, c *admin.Client, name string) (deleted int) {
	streams, err := c.Streams(n.ctx(), "", "")
	testkit.Must(n.t, err)
	for _, s := range streams {
		if s.Spec.Stream == name {
			testkit.Must(n.t, c.DeleteStream(n.ctx(), s.Spec.Name))
			deleted++
		}
	}
	caches, err := c.Caches(n.ctx(), "", "")
	testkit.Must(n.t, err)
	for _, s := range caches {
		if s.Spec.Cache == name {
			testkit.Must(n.t, c.DeleteCache(n.ctx(), s.Spec.CacheName, admin.StreamCondition{}))
			deleted++
		}
	}
	return deleted
}

func TestOnlyTheBrokersOwnerSeesOtherNamespacesStreams(t *testing.T) {
	t.Parallel()
	kube := startKubeAPI(t)
	n := startNode(t, withPlainHTTP, kube.withAuth(time.Minute))
	kube.allow(true, "prod:owner manage felixbrokers prod/broker", "prod:guest get felixbrokers prod/broker", "prod:guest store felixbrokers prod/broker")
	guest := n.adminAs("prod:guest")
	if got, err := guest.Streams(n.ctx(), "", ""); err != nil || len(got) != 0 {
		t.Errorf("list without manage: got %d streams, %v, want none", len(got), err)
	}
	if err := guest.DeleteStream(n.ctx(), brokertest.Named("demo")); !isDenial(err) {
		t.Errorf("delete without manage: got %v, want forbidden", err)
	}
	testkit.Must(t, errorOnly(n.adminAs("prod:owner").Stream(n.ctx(), brokertest.Named("demo"))))
	wantDataAPIStatus(t, n.broker.HTTPURL(), "GET demo/records", kubeToken("prod:owner"), http.StatusForbidden)
}
