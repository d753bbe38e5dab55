//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	felixv1 "felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/testkit"
)

// TestMirrorFailover follows docs/operations/mirroring.md: it switches over and back under load, holds a drill, loses a
// cluster and fails back. It reapplies the manifests after each step, as a deployment tool would.
// Both FelixBrokers are in one namespace, because the namespace is the streams' tenant.
func TestMirrorFailover(t *testing.T) {
	long(t)
	mustHave(t, os.Getenv("E2E_PLUGIN"), "E2E_PLUGIN")
	east, west := mirroredPair(t, "felix-e2e-mirror")
	l := east.startLoad(t, func(p *corev1.Pod) {
		c := &p.Spec.Containers[0]
		c.Args = append(c.Args, "--stream", "default/"+streamName, "--sites", "east,west", "--rate", "20")
		for _, b := range []*site{east, west} {
			for _, v := range b.loadPod("load").Spec.Volumes {
				mount := corev1.VolumeMount{Name: b.name + "-" + v.Name, MountPath: "/sites/" + b.name + "/" + v.Name}
				v.Name = mount.Name
				p.Spec.Volumes, c.VolumeMounts = append(p.Spec.Volumes, v), append(c.VolumeMounts, mount)
			}
		}
	})
	for _, move := range []struct{ from, to *site }{{east, west}, {west, east}} {
		l.awaitReaders(t)
		move.to.awaitStandby(t)
		t.Log(move.to.felix(t, move.to.mirror("promote", "--all")))
		move.from.requireFailure(t, []string{"pub", move.from.stream, "rejected", "--account", "load"}, "standby")
		testkit.Must(t, l.post("move"))
		move.from.createStreams, move.to.createStreams = false, true
		reapply(t, move.from, move.to)
		move.from.awaitStream(t, felixv1.ReasonStandby)
		move.to.awaitStream(t, felixv1.ReasonServing)
	}
	l.awaitReaders(t)
	r := l.finish(t)
	if wrong := r.Wrong(); len(wrong) > 0 {
		t.Fatalf("switching over and back: %q, want every record; %q", wrong, r.Trouble)
	}
	measured("mirror: records that each of four readers received across two switches", r.Acked)
	drill(t, east, west)
	failOverAndBack(t, east, west)

	testkit.Must(t, kube.Delete(suiteCtx, east.streamObject(east.stream, felixv1.DurabilityQuorum)))
	west.awaitStatus(t, "Stopped", "deleted")
}

// drill writes to both clusters during a drill in west, and checks that only east's record remains afterwards.
func drill(t *testing.T, east, west *site) {
	t.Helper()
	west.awaitStandby(t)
	west.felix(t, []string{"sub", west.stream, "--from", "earliest", "--to-end", "--account", namedAccount})
	t.Log(west.felix(t, west.mirror("drill", "start", "--yes")))
	west.felix(t, []string{"pub", west.stream, "practice", "--account", namedAccount})
	reapply(t, east, west)
	west.awaitStream(t, felixv1.ReasonDrill)
	west.awaitMirror(t, felixv1.ReasonDrill, 0)
	east.felix(t, []string{"pub", east.stream, "production", "--account", "load"})
	if out := west.felix(t, west.mirror("export", streamName)); strings.Count(out, "\n") != 1 {
		t.Errorf("mirror export during the drill: got %q, want one record", out)
	}
	t.Log(west.felix(t, west.mirror("drill", "end", "--yes")))
	reapply(t, east, west)
	west.awaitStandby(t)
}

// failOverAndBack promotes west while east is down, and switches back after east's return. East keeps createStreams.
func failOverAndBack(t *testing.T, east, west *site) {
	t.Helper()
	copied := east.records(t, east.stream)
	west.awaitRecords(t, copied)
	east.felix(t, []string{"hibernate", east.name, "--wait"})
	west.awaitMirror(t, felixv1.ReasonSourceUnreachable, 1)
	west.requireFailure(t, west.mirror("promote", "--all", "--force"), "Continue?")
	if out, errs, err := west.plugin("yes\n", west.mirror("promote", "--all", "--force")...); err != nil {
		t.Fatalf("forced promotion: %v\n%s%s", err, out, errs)
	}
	reapply(t, east, west)
	west.requireNewOffsets(t, copied, copied)

	east.felix(t, []string{"wake", east.name})
	east.settled(t, 3, 3*time.Minute)
	east.awaitStream(t, felixv1.ReasonStandby)
	east.awaitMirror(t, felixv1.ReasonMirrorStopped, 1)
	reapply(t, east, west)
	east.requireFailure(t, []string{"pub", east.stream, "rejected", "--account", "load"}, "standby")

	t.Log(east.felix(t, east.mirror("resync", "--all", "--yes")))
	reapply(t, east, west)
	east.awaitStandby(t)
	east.felix(t, east.mirror("promote", "--all"))
	reapply(t, east, west)
	east.awaitRecords(t, west.records(t, west.stream))
	east.felix(t, []string{"pub", east.stream, "back", "--account", "load"})
	east.awaitStream(t, felixv1.ReasonServing)
}

// namedAccount has a Role that names the sites' FelixStreams, whose names differ from that of their stream.
const namedAccount = "named"

// site is a FelixBroker with the mirroring settings of its manifest.
type site struct {
	*broker

	sourceSecret  string
	createStreams bool
	access        felixv1.MirrorAccess
}

// reapply applies the FelixBroker and the FelixStream of each site.
func reapply(t *testing.T, sites ...*site) {
	t.Helper()
	for _, s := range sites {
		fb, stream := s.object(), s.streamObject(s.stream, felixv1.DurabilityQuorum)
		fb.Spec.HTTP, fb.Spec.MirrorAccess = &felixv1.HTTPListener{}, &s.access
		fb.Spec.Mirror = &felixv1.Mirror{SourceSecret: s.sourceSecret, CreateStreams: s.createStreams}
		stream.Spec.StreamName, stream.Spec.Shards, stream.Spec.DeletionPolicy = streamName, shards, felixv1.StreamDelete
		testkit.Must(t, kube.apply(suiteCtx, fb))
		testkit.Must(t, kube.apply(suiteCtx, stream))
	}
}

// mirroredPair creates two FelixBrokers that mirror each other and declare the same stream. West reaches east at an
// address that east's certificate lacks, as it would from another Kubernetes cluster.
func mirroredPair(t *testing.T, namespace string) (east, west *site) {
	t.Helper()
	east = &site{
		broker: &broker{namespace: namespace, name: "east", stream: "east"}, sourceSecret: "west-source", createStreams: true,
		access: felixv1.MirrorAccess{Type: "NodePort", SourceRanges: []string{"0.0.0.0/0"}},
	}
	west = &site{
		broker: &broker{namespace: namespace, name: "west", stream: "west"}, sourceSecret: "east-source",
		access: felixv1.MirrorAccess{Namespaces: []string{namespace}},
	}
	testkit.Must(t, kube.clearNamespace(suiteCtx, namespace))
	testkit.Must(t, kube.createNamespace(suiteCtx, namespace))
	t.Cleanup(func() {
		if t.Failed() {
			kube.saveDiagnostics(title(t))
		}
		if !env.keep {
			_ = kube.Delete(context.WithoutCancel(suiteCtx), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace}})
		}
	})
	testkit.Must(t, east.grant(suiteCtx, "load", "publish", "subscribe"))
	testkit.Must(t, east.grant(suiteCtx, namedAccount, "publish", "subscribe"))
	testkit.Must(t, kube.apply(suiteCtx, &rbacv1.Role{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: namedAccount}, Rules: []rbacv1.PolicyRule{{
		APIGroups: []string{"felix.dev"}, Resources: []string{"felixstreams"}, ResourceNames: []string{east.stream, west.stream}, Verbs: []string{"publish", "subscribe"},
	}}}))
	reapply(t, east, west)
	east.settled(t, 3, 4*time.Minute)
	west.awaitStream(t, felixv1.ReasonAwaitingMirror)
	var service corev1.Service
	testkit.Must(t, kube.get(suiteCtx, namespace, "east-mirror-access", &service))
	// Avoid the node port, because a pod's connections to that of another node can hang.
	address := net.JoinHostPort(service.Spec.ClusterIP, "5001")
	for _, args := range [][]string{{"east", "--address", address}, {"west"}} {
		var secret corev1.Secret
		testkit.Must(t, yaml.Unmarshal([]byte(east.felix(t, append([]string{"mirror", "secret"}, args...))), &secret))
		secret.Namespace = namespace
		testkit.Must(t, kube.Create(suiteCtx, &secret))
	}
	west.settled(t, 3, 4*time.Minute)
	east.awaitMirror(t, felixv1.ReasonAsExpected, 0)
	// The load client needs the stream in both clusters, and each kubelet mounts the new Secret at its own next sync.
	west.awaitStandby(t)
	return east, west
}

func (b *broker) mirror(args ...string) []string {
	return append(append([]string{"mirror"}, args...), "--broker", b.name)
}

// awaitStandby waits until every shard of the standby has a leader and follows the source, as a promotion requires.
func (b *broker) awaitStandby(t *testing.T) {
	t.Helper()
	b.awaitMirror(t, felixv1.ReasonAsExpected, 1)
	b.awaitStream(t, felixv1.ReasonStandby)
	b.awaitStatus(t, "Copying")
}

// awaitStatus waits until `mirror status` lists the stream and prints all of texts.
func (b *broker) awaitStatus(t *testing.T, texts ...string) {
	t.Helper()
	eventually(t, time.Minute, fmt.Sprintf("the mirror of %s reports %q", b.name, texts), func(context.Context) error {
		out, errs, err := b.plugin("", b.mirror("status")...)
		if err != nil {
			return fmt.Errorf("%w: %s", err, errs)
		}
		return containsAll(out+errs, append(texts, streamName)...)
	})
}

// awaitMirror waits until MirrorHealthy has the given reason, and the status has the lag of that many standbys.
func (b *broker) awaitMirror(t *testing.T, reason string, standbys int32) {
	t.Helper()
	eventually(t, 3*time.Minute, fmt.Sprintf("%s reports %s and %d standbys", b.name, reason, standbys), func(ctx context.Context) error {
		fb, err := b.get(ctx)
		c, s := meta.FindStatusCondition(fb.Status.Conditions, felixv1.ConditionMirrorHealthy), fb.Status.Mirror
		if err == nil && (c == nil || c.Reason != reason || s == nil || s.Standby != standbys || s.LagRecords == nil) {
			err = fmt.Errorf("got %+v and %+v", c, s)
		}
		return err
	})
}

// awaitStream waits until the FelixStream's Ready condition has the given reason.
func (b *broker) awaitStream(t *testing.T, reason string) {
	t.Helper()
	eventually(t, 3*time.Minute, "FelixStream "+b.stream+" reports "+reason, func(ctx context.Context) error {
		var s felixv1.FelixStream
		err := kube.get(ctx, b.namespace, b.stream, &s)
		if c := meta.FindStatusCondition(s.Status.Conditions, felixv1.ConditionReady); err == nil && (c == nil || c.Reason != reason) {
			err = fmt.Errorf("got %+v", c)
		}
		return err
	})
}

// awaitRecords waits until the stream has exactly the given records, at the same offsets.
func (b *broker) awaitRecords(t *testing.T, want shardRecords) {
	t.Helper()
	var got shardRecords
	eventually(t, time.Minute, "the records of "+b.name, func(context.Context) error {
		if got = b.records(t, b.stream); got.count() != want.count() {
			return fmt.Errorf("got %d, want %d", got.count(), want.count())
		}
		return nil
	})
	requirePrefix(t, "the records of "+b.name, want, got)
}

// awaitReaders waits until every reader has received records that are not published yet.
func (l *load) awaitReaders(t *testing.T) {
	t.Helper()
	want := l.awaitAcks(t, 500, 2*time.Minute).Acked
	eventually(t, 2*time.Minute, "all readers continue", func(ctx context.Context) error {
		r, err := l.report(ctx)
		if err == nil && r.Received < want {
			err = fmt.Errorf("%q, want %d", r.Trouble, want)
		}
		return err
	})
}
