//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	felixv1 "felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/s3server"
)

// TestBackupAndRestore restores a backup taken under load, after the namespace and its volumes were deleted.
func TestBackupAndRestore(t *testing.T) {
	long(t)
	t.Parallel()
	mustHave(t, os.Getenv("E2E_PLUGIN"), "E2E_PLUGIN")
	location := startObjectStore(t)
	b := fresh(t, "felix-e2e-backup")
	b.requireFailure(t, []string{"backup"}, "spec.backup is not set")
	b.storeCredentials(t, location.CredentialsSecret, s3server.SecretKey)
	testkit.Must(t, kube.Create(suiteCtx, b.streamObject("audit", felixv1.DurabilityDurable), owner))
	eventually(t, time.Minute, "the Durable stream", func(ctx context.Context) error { return b.streamReady(ctx, "audit") })
	b.felix(t, []string{"pub", "audit", "one", "two", "--account", "load"})
	audit, pods := b.records(t, "audit"), b.podIDs(t)

	backup := &felixv1.Backup{Schedule: "* * * * *", Suspend: true, Destination: location, Retention: felixv1.BackupRetention{Keep: 2}}
	text, err := json.Marshal(backup)
	testkit.Must(t, err)
	b.patch(t, fmt.Sprintf(`{"spec":{"backup":%s}}`, text))
	var before shardRecords
	b.underLoad(t, "a backup", func() {
		before = b.records(t, b.stream)
		b.felix(t, []string{"backup", "--timeout", "90s"}, "the backup has completed")
	})
	b.awaitBackup(t)
	b.requireNoRestarts(t, pods)
	all := b.records(t, b.stream)

	var claims corev1.PersistentVolumeClaimList
	testkit.Must(t, kube.List(suiteCtx, &claims))
	testkit.Must(t, kube.clearNamespace(suiteCtx, b.namespace))
	for i := range claims.Items {
		if c := &claims.Items[i]; c.Namespace == b.namespace {
			eventually(t, time.Minute, "delete the volume", func(ctx context.Context) error {
				return gone(ctx, "", c.Spec.VolumeName, &corev1.PersistentVolume{})
			})
		}
	}

	// Everything is applied at once, with wrong credentials at first and under a UID that the image does not know.
	testkit.Must(t, kube.createNamespace(suiteCtx, b.namespace))
	testkit.Must(t, b.grant(suiteCtx, "load", "publish", "subscribe"))
	b.storeCredentials(t, location.CredentialsSecret, s3server.SecretKey)
	b.storeCredentials(t, "wrong", "wrong")
	b.name = "restored"
	fb, orders := b.object(), b.streamObject(b.stream, felixv1.DurabilityQuorum)
	backup.Suspend, orders.Spec.Shards = false, shards
	fb.Spec.Backup, fb.Spec.Restore, fb.Spec.AssignedUID = backup, &felixv1.Restore{Source: location}, true
	fb.Spec.Restore.Source.CredentialsSecret = "wrong"
	fb.Spec.PodTemplate = &felixv1.PodTemplate{Spec: &runtime.RawExtension{Raw: []byte(`{"securityContext":{"runAsUser":54321,"fsGroup":54321}}`)}}
	testkit.Must(t, kube.Create(suiteCtx, orders, owner))
	testkit.Must(t, kube.Create(suiteCtx, b.streamObject("audit", felixv1.DurabilityDurable), owner))
	testkit.Must(t, kube.Create(suiteCtx, fb, owner))
	eventually(t, 3*time.Minute, "the status reports the wrong credentials", func(ctx context.Context) error {
		fb, err := b.get(ctx)
		if err != nil {
			return err
		}
		return containsAll(strings.ToLower(fmt.Sprint(fb.Status.Restore)), "is retrying", "signature")
	})
	testkit.Must(t, containsAll(fmt.Sprint(b.streamReady(suiteCtx, b.stream)), felixv1.ReasonRestoring))
	b.requireFailure(t, []string{"backup"}, "spec.restore has not completed")
	b.patch(t, `{"spec":{"restore":{"source":{"credentialsSecret":"s3"}}}}`)
	b.settled(t, 3, 2*time.Minute)

	restored := b.records(t, b.stream)
	requirePrefix(t, "records from before the backup are restored", before, restored)
	requirePrefix(t, "restored records equal the originals", restored, all)
	eventually(t, time.Minute, "adopt the Durable stream", func(ctx context.Context) error { return b.streamReady(ctx, "audit") })
	requirePrefix(t, "the Durable stream is restored", audit, b.records(t, "audit"))
	b.requireNewOffsets(t, restored, all)
	b.awaitBackup(t) // started by the schedule
	t.Log(b.felix(t, []string{"status"}, "last successful backup: 2", "restore Completed"))
	measured("backup under load", fmt.Sprintf("%d records before it, %d restored, %d published", before.count(), restored.count(), all.count()))
}

// TestForcedRecovery recovers from one volume of three. One other volume is deleted. The third is on a cordoned node
// during the recovery, and returns afterwards with the old cluster's data.
func TestForcedRecovery(t *testing.T) {
	long(t)
	mustHave(t, os.Getenv("E2E_PLUGIN"), "E2E_PLUGIN")
	b := fresh(t, "felix-e2e-survivor")
	lost, away, survivor := b.name+"-0", b.name+"-1", b.name+"-2"
	command := []string{"recover", "--survivor", survivor, "--timeout", "2m"}
	b.requireFailure(t, command, "requires confirmed quorum loss")
	b.underLoad(t, "records before a forced recovery", func() {})
	before := b.records(t, b.stream)
	b.settled(t, 3, time.Minute)
	old, err := b.get(suiteCtx)
	testkit.Must(t, err)

	pods := b.pods(t)
	node := pods[away].Spec.NodeName
	if node == pods[survivor].Spec.NodeName {
		lost, away, node = away, lost, pods[lost].Spec.NodeName
	}
	cordon(t, node, true)
	defer cordon(t, node, false)
	named := func(name string) metav1.ObjectMeta { return metav1.ObjectMeta{Namespace: b.namespace, Name: name} }
	testkit.Must(t, kube.Delete(suiteCtx, &corev1.PersistentVolumeClaim{ObjectMeta: named("data-" + lost)}))
	for _, pod := range []string{away, lost} {
		testkit.Must(t, kube.Delete(suiteCtx, &corev1.Pod{ObjectMeta: named(pod)}, client.GracePeriodSeconds(1)))
	}
	phrase := "keep only the data of " + b.namespace + "/" + survivor
	eventually(t, 2*time.Minute, "the plugin states the losses and requires the phrase", func(context.Context) error {
		out, _, _ := b.plugin("", "recover")
		_, errs, _ := b.plugin("yes\n", command...)
		return containsAll(out+errs, "1 of 3 voters up", lost+": lost", "even if they were acknowledged", "To confirm, type: "+phrase, "nothing was changed")
	})
	b.requireFailure(t, []string{"recover", "--survivor", lost}, "has no data")
	began := time.Now()
	if out, errs, err := b.plugin(phrase+"\n", command...); err != nil || containsAll(out, "was recovered from "+survivor) != nil {
		t.Fatalf("recover: %v\n%s%s", err, out, errs)
	}
	measured("forced recovery: serving again after", time.Since(began))
	cordon(t, node, false)
	b.settled(t, 3, 3*time.Minute)
	now, err := b.get(suiteCtx)
	testkit.Must(t, err)
	testkit.Must(t, containsAll(now.Status.ClusterID, old.Status.ClusterID+"-r1-"))

	b.patch(t, `{"spec":{"recovery":null}}`)
	b.settled(t, 3, 4*time.Minute)
	b.requireNewOffsets(t, before, before)
	measured("forced recovery: records compared", before.count())
}

func (b *broker) awaitBackup(t *testing.T) {
	t.Helper()
	eventually(t, 2*time.Minute, "a successful backup in the status", func(ctx context.Context) error {
		fb, err := b.get(ctx)
		if s := fb.Status.Backup; err == nil && (s == nil || s.LastSuccessTime.IsZero() || s.Stale || s.Error != "") {
			err = fmt.Errorf("status.backup is %+v", s)
		}
		return err
	})
}

type storedRecord struct {
	Shard   int    `json:"shard"`
	Offset  uint64 `json:"offset"`
	Payload string `json:"payload"`
	Base64  string `json:"payload_base64"`
}

type shardRecords [shards][]storedRecord

func (s shardRecords) count() int { return len(slices.Concat(s[:]...)) }

// records reads a whole stream, which must not be empty.
func (b *broker) records(t *testing.T, stream string) (all shardRecords) {
	t.Helper()
	for line := range strings.Lines(b.felix(t, []string{"sub", stream, "--from", "earliest", "--to-end", "-o", "json", "--account", "load"})) {
		if !strings.HasPrefix(line, "{") { // the pod's log includes standard error
			continue
		}
		var r storedRecord
		testkit.Must(t, json.Unmarshal([]byte(line), &r))
		all[r.Shard] = append(all[r.Shard], r)
	}
	if all.count() == 0 {
		t.Fatalf("stream %s is empty", stream)
	}
	return all
}

func requirePrefix(t *testing.T, what string, prefix, whole shardRecords) {
	t.Helper()
	for shard := range prefix {
		for i, want := range prefix[shard] {
			if i >= len(whole[shard]) || whole[shard][i] != want {
				t.Fatalf("%s: record %d of %d is missing or differs: %+v", what, i, len(prefix[shard]), want)
			}
		}
	}
}

// requireNewOffsets publishes a record, which must follow exactly the kept records and reuse no offset.
func (b *broker) requireNewOffsets(t *testing.T, kept, used shardRecords) {
	t.Helper()
	b.felix(t, []string{"pub", b.stream, "afterwards", "--account", "load"})
	now := b.records(t, b.stream)
	requirePrefix(t, "old records are intact", kept, now)
	if now.count() != kept.count()+1 {
		t.Fatalf("%d records, want %d", now.count(), kept.count()+1)
	}
	for shard := range now {
		for _, r := range now[shard][len(kept[shard]):] {
			if r.Payload != "afterwards" || slices.ContainsFunc(used[shard], func(u storedRecord) bool { return u.Offset+1 >= r.Offset }) {
				t.Errorf("the new record does not follow an offset gap: %+v", r)
			}
		}
	}
}
