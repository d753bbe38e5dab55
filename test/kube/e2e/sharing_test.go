//go:build e2e

package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/desired"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/kafkatest"
)

func TestOtherNamespaceNeedsAGrantToStoreData(t *testing.T) {
	long(t)
	mustHave(t, os.Getenv("E2E_PLUGIN"), "E2E_PLUGIN")
	b := shared(t)
	const team = "felix-e2e-team-b"
	testkit.Must(t, kube.createNamespace(suiteCtx, team))
	var ca corev1.ConfigMap
	testkit.Must(t, kube.get(suiteCtx, b.namespace, b.name+"-ca", &ca))
	trust := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: desired.PodHost(b.object(), b.name+"-0"), MinVersion: tls.VersionTLS13}
	trust.RootCAs.AppendCertsFromPEM([]byte(ca.Data["ca.crt"]))
	owner := &admin.Client{
		BaseURL: "https://" + b.forwardTo(t, "pod/"+b.name+"-0", "5001"), Token: b.administratorToken(t, b.namespace),
		HTTP: &http.Client{Transport: &http.Transport{TLSClientConfig: trust, DisableKeepAlives: true}},
	}
	_, port, err := net.SplitHostPort(b.kafkaAddress(t))
	testkit.Must(t, err)
	addr := b.forwardTo(t, "pod/"+b.name+"-0", port)
	guest := &kafkatest.Client{User: team, Token: b.administratorToken(t, team), Dial: func(ctx context.Context) (net.Conn, error) {
		return (&tls.Dialer{Config: trust}).DialContext(ctx, "tcp", addr)
	}}
	defer guest.Close()
	create := func(ctx context.Context) error {
		r, err := kafkatest.Call[*kmsg.CreateTopicsResponse](ctx, guest, &kmsg.CreateTopicsRequest{
			Version: 5, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "logs", NumPartitions: 1, ReplicationFactor: -1}},
		})
		if err != nil || r.Topics[0].ErrorCode == 0 {
			return err
		}
		return fmt.Errorf("CreateTopics: %s", *r.Topics[0].ErrorMessage)
	}
	eventually(t, 30*time.Second, "a denial that names the grant", func(ctx context.Context) error {
		return containsAll(fmt.Sprint(create(ctx)), "requires the verb store on FelixBroker "+b.namespace+"/"+b.name)
	})

	for _, args := range [][]string{
		{"role", team, "--verb=store", "--resource=felixbrokers.felix.dev", "--resource-name=" + b.name},
		{"rolebinding", team, "--role=" + team, "--group=system:serviceaccounts:" + team},
	} {
		asOwner := []string{"-n", b.namespace, "--as=system:serviceaccount:" + b.namespace + ":administrator", "create"}
		if out, err := exec.CommandContext(suiteCtx, "kubectl", append(asOwner, args...)...).CombinedOutput(); err != nil {
			t.Fatalf("kubectl create %v: %v\n%s", args, err, out)
		}
	}
	eventually(t, 30*time.Second, "the grant to apply", create)

	b.felix(t, []string{"streams", b.name, "--account", "administrator"}, team+"/default/logs")
	testkit.Must(t, owner.DeleteStream(suiteCtx, admin.Name{Tenant: team, Namespace: "default", Stream: "logs"}))
}

// administratorToken creates a ServiceAccount with the admin role of one namespace, and returns its token for the brokers.
func (b *broker) administratorToken(t *testing.T, namespace string) string {
	t.Helper()
	object := metav1.ObjectMeta{Namespace: namespace, Name: "administrator"}
	testkit.Must(t, kube.apply(suiteCtx, &corev1.ServiceAccount{ObjectMeta: object}))
	testkit.Must(t, kube.apply(suiteCtx, &rbacv1.RoleBinding{
		ObjectMeta: object, RoleRef: rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: "admin"},
		Subjects: []rbacv1.Subject{{Kind: "ServiceAccount", Namespace: namespace, Name: object.Name}},
	}))
	issued, err := kube.kube.CoreV1().ServiceAccounts(namespace).CreateToken(suiteCtx, object.Name,
		&authenticationv1.TokenRequest{Spec: authenticationv1.TokenRequestSpec{Audiences: []string{b.audience()}}}, metav1.CreateOptions{})
	testkit.Must(t, err)
	return issued.Status.Token
}
