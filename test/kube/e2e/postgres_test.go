//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	felixv1 "felix.dev/felix/api/v1alpha1"
)

// runDatabase creates a database with the schema and two broker users. Every two seconds it then logs their connections
// and addresses.
const runDatabase = `set -eu
export PATH="$POSTGRES:/bin:/usr/bin" LC_ALL=C TMPDIR=/data PGHOST=/data PGUSER=postgres PGPASSWORD=admin
echo admin >/data/password
initdb -D /data/pg -U postgres -A scram-sha-256 --pwfile=/data/password >/dev/null
echo 'host all all all scram-sha-256' >>/data/pg/pg_hba.conf
postgres -D /data/pg -c listen_addresses='*' -c unix_socket_directories=/data -c fsync=off &
server=$!
until psql -d postgres -c 'SELECT 1' >/dev/null 2>&1; do kill -0 $server; sleep 1; done
psql -d postgres -c 'CREATE DATABASE shop'
echo 'postgres://postgres:admin@127.0.0.1:5432/shop' >/data/dsn
/felix postgres migrate --dsn-file /data/dsn
psql -d shop -c "CREATE ROLE first LOGIN PASSWORD 'one' IN ROLE felix_owner" -c "CREATE ROLE second LOGIN PASSWORD 'two' IN ROLE felix_owner"
while kill -0 $server; do
	psql -d shop -Atc "SELECT 'connected: ' || coalesce(string_agg(DISTINCT usename || '@' || host(client_addr), ' '), '')
		FROM pg_stat_activity WHERE usename IN ('first', 'second')"
	sleep 2
done`

// database is a PostgreSQL server in a pod, which mounts the programs from its node.
type database struct{ namespace string }

func startDatabase(t *testing.T, programs string) *database {
	t.Helper()
	d := &database{namespace: "felix-e2e-postgres"}
	if err := kube.clearNamespace(suiteCtx, d.namespace); err != nil {
		t.Fatal(err)
	}
	// This namespace is not restricted, because the pod needs hostPath volumes.
	kube.deleteAtEnd(d.namespace)
	object := metav1.ObjectMeta{Namespace: d.namespace, Name: "postgres", Labels: map[string]string{"app": "postgres"}}
	pod := &corev1.Pod{ObjectMeta: object, Spec: corev1.PodSpec{
		AutomountServiceAccountToken: new(false), TerminationGracePeriodSeconds: new(int64(1)),
		SecurityContext: &corev1.PodSecurityContext{RunAsUser: new(int64(65534)), RunAsGroup: new(int64(65534)), FSGroup: new(int64(65534))},
		Containers: []corev1.Container{{
			Name: "postgres", Image: env.image, ImagePullPolicy: corev1.PullIfNotPresent,
			Command: []string{"/bin/sh", "-c", runDatabase}, Env: []corev1.EnvVar{{Name: "POSTGRES", Value: programs}},
			VolumeMounts: []corev1.VolumeMount{{Name: "data", MountPath: "/data"}},
		}},
		Volumes: []corev1.Volume{{Name: "data", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}}},
	}}
	mountNodePaths(pod, "/bin", "/usr", "/lib", "/lib64", "/etc/passwd")
	service := &corev1.Service{ObjectMeta: object, Spec: corev1.ServiceSpec{
		Selector: object.Labels, Ports: []corev1.ServicePort{{Port: 5432}},
	}}
	for _, o := range []client.Object{&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: d.namespace}}, service, pod} {
		if err := kube.apply(suiteCtx, o); err != nil {
			t.Fatal(err)
		}
	}
	t.Cleanup(func() {
		if t.Failed() {
			kube.saveDiagnostics(title(t))
		}
		_ = kube.clearNamespace(context.WithoutCancel(suiteCtx), d.namespace)
	})
	eventually(t, 2*time.Minute, "a database", func(ctx context.Context) error {
		_, err := d.connected(ctx)
		return err
	})
	return d
}

// connected returns the most recently logged broker users and their addresses.
func (d *database) connected(ctx context.Context) ([]string, error) {
	text, err := kube.log(ctx, d.namespace, "postgres", false)
	if err != nil {
		return nil, err
	}
	lines := strings.Split(string(text), "\n")
	for _, line := range slices.Backward(lines) {
		if users, is := strings.CutPrefix(line, "connected: "); is {
			return strings.Fields(users), nil
		}
	}
	return nil, fmt.Errorf("the database says: %.500s", text)
}

// only checks that all brokers are connected as user, and none as another user.
func (d *database) only(ctx context.Context, user string, brokers int) error {
	users, err := d.connected(ctx)
	if err != nil {
		return err
	}
	of := slices.DeleteFunc(slices.Clone(users), func(u string) bool { return !strings.HasPrefix(u, user+"@") })
	if len(of) != brokers || len(of) != len(users) {
		return fmt.Errorf("connected: %v; want %d as %s", users, brokers, user)
	}
	return nil
}

// Every broker serves a PostgreSQL stream once its Secret is labelled, new credentials are picked up under load, and an
// unavailable database is reported. No pod is restarted.
func TestPostgres(t *testing.T) {
	long(t)
	programs := os.Getenv("E2E_POSTGRES")
	mustHave(t, programs, "E2E_POSTGRES")
	b := shared(t)
	before := b.podIDs(t)
	d := startDatabase(t, programs)
	secret := func(user, password string) *corev1.Secret {
		return &corev1.Secret{
			ObjectMeta: metav1.ObjectMeta{Namespace: b.namespace, Name: "shop-db", Labels: map[string]string{felixv1.LabelPostgres: "true"}},
			Data:       map[string][]byte{"uri": fmt.Appendf(nil, "postgres://%s:%s@postgres.%s.svc:5432/shop", user, password, d.namespace)},
		}
	}
	stored := *b
	stored.stream = "payments"
	object := b.streamObject(stored.stream, felixv1.DurabilityPostgres)
	object.Spec.Postgres = &felixv1.Postgres{SecretRef: felixv1.SecretKeyReference{Name: "shop-db"}}
	object.Spec.DeletionPolicy = felixv1.StreamDelete
	t.Cleanup(func() {
		ctx := context.WithoutCancel(suiteCtx)
		_ = kube.Delete(ctx, object)
		_ = kube.Delete(ctx, secret("", ""))
		_, _ = until(time.Minute, func(ctx context.Context) error { return gone(ctx, b.namespace, object.Name, &felixv1.FelixStream{}) })
	})
	if err := kube.Create(suiteCtx, object, owner); err != nil {
		t.Fatal(err)
	}
	condition := func(kind string, status metav1.ConditionStatus) func(context.Context) error {
		return func(ctx context.Context) error {
			var fs felixv1.FelixStream
			if err := kube.get(ctx, b.namespace, stored.stream, &fs); err != nil {
				return err
			}
			return hasCondition(fs.Status.Conditions, fs.Generation, kind, status)
		}
	}
	eventually(t, time.Minute, "it waits for its Secret", condition(felixv1.ConditionReady, metav1.ConditionFalse))
	if err := kube.apply(suiteCtx, secret("first", "one")); err != nil {
		t.Fatal(err)
	}
	// The kubelet refreshes mounted Secrets every one to two minutes.
	measured("a stream in PostgreSQL: from its Secret to Ready", eventually(t, 4*time.Minute, "a stream in the database",
		condition(felixv1.ConditionDatabaseReachable, metav1.ConditionTrue)))
	eventually(t, 3*time.Minute, "every broker at the database", func(ctx context.Context) error { return d.only(ctx, "first", 3) })

	stored.underLoad(t, "a stream in PostgreSQL gets another user", func() {
		if err := kube.apply(suiteCtx, secret("second", "two")); err != nil {
			t.Fatal(err)
		}
		took := eventually(t, 5*time.Minute, "every broker as the other user", func(ctx context.Context) error { return d.only(ctx, "second", 3) })
		measured("a stream in PostgreSQL: from another Secret to the last broker's use of it", took)
	})

	if err := kube.Delete(suiteCtx, &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: d.namespace, Name: "postgres"}}); err != nil {
		t.Fatal(err)
	}
	eventually(t, 2*time.Minute, "the database is away", condition(felixv1.ConditionDatabaseReachable, metav1.ConditionFalse))
	b.settled(t, 3, time.Minute) // the brokers are unaffected
	if err := kube.Delete(suiteCtx, object); err != nil {
		t.Fatal(err)
	}
	eventually(t, time.Minute, "the stream goes without its database", func(ctx context.Context) error {
		return gone(ctx, b.namespace, object.Name, &felixv1.FelixStream{})
	})
	eventually(t, 2*time.Minute, "the copy of its connection string goes", func(ctx context.Context) error {
		var copies corev1.Secret
		if err := kube.get(ctx, b.namespace, b.name+"-dsn", &copies); err != nil {
			return err
		}
		if len(copies.Data) > 0 {
			return fmt.Errorf("there are %d", len(copies.Data))
		}
		return nil
	})
	b.requireNoRestarts(t, before)
}
