package felixbroker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
	"felix.dev/felix/controllers/status"
	"felix.dev/felix/internal/format/mirrorstatus"
)

const (
	mirrorSecretPollKey  = "mirror source"
	mirrorReportTimeout  = 3 * time.Second
	maxMirrorReportBytes = 8 << 20
)

// reconcileMirror manages the mirror's Deployment and fetches its report. Like Jobs, the Deployment is polled and only
// its pods are watched.
func (r *Reconciler) reconcileMirror(ctx context.Context, b *v1alpha1.FelixBroker, m *status.Mirror) error {
	paused := b.Spec.State == v1alpha1.StatePaused
	if b.Spec.Mirror == nil {
		if b.Status.Mirror == nil || paused {
			return nil
		}
		return r.removeMirror(ctx, b, m)
	}
	err := r.observeMirror(ctx, b, m)
	if paused {
		return err
	}
	wanted := desired.MirrorDeployment(b)
	if m.Pod == nil && *wanted.Spec.Replicas > 0 { // the Deployment may have been deleted or scaled
		delete(r.pollStateOf(b).readAt, kindAndName(wanted))
	}
	_, applyErr := r.applyAll(ctx, b, []client.Object{wanted})
	return errors.Join(err, applyErr)
}

// readMirrorDeployment returns an empty Deployment if there is none.
func (r *Reconciler) readMirrorDeployment(ctx context.Context, b *v1alpha1.FelixBroker) (*appsv1.Deployment, error) {
	d := &appsv1.Deployment{}
	if err := r.cfg.Live.Get(ctx, client.ObjectKey{Namespace: b.Namespace, Name: desired.MirrorName(b)}, d); client.IgnoreNotFound(err) != nil {
		return nil, fmt.Errorf("read the mirror's Deployment: %w", err)
	}
	return d, nil
}

func (r *Reconciler) removeMirror(ctx context.Context, b *v1alpha1.FelixBroker, m *status.Mirror) error {
	d, err := r.readMirrorDeployment(ctx, b)
	if err != nil {
		return err
	}
	if m.Removed = !metav1.IsControlledBy(d, b); m.Removed {
		return nil
	}
	return r.deleteWithPods(ctx, d)
}

func (r *Reconciler) observeMirror(ctx context.Context, b *v1alpha1.FelixBroker, m *status.Mirror) (err error) {
	if desired.MirrorBlocked(b) != "" {
		return nil
	}
	var list corev1.PodList
	if err := r.cfg.Client.List(ctx, &list, client.InNamespace(b.Namespace), client.MatchingLabels(desired.MirrorSelector(b))); err != nil {
		return fmt.Errorf("list the mirror's pods: %w", err)
	}
	pods := slices.DeleteFunc(list.Items, func(p corev1.Pod) bool {
		return p.DeletionTimestamp != nil || p.Status.Phase == corev1.PodFailed || p.Status.Phase == corev1.PodSucceeded
	})
	if len(pods) == 0 {
		m.Problem, err = r.mirrorCreateFailure(ctx, b)
		return err
	}
	// An older pod keeps running while its replacement cannot start, and would hide that failure.
	m.Pod = new(slices.MaxFunc(pods, func(x, y corev1.Pod) int { return x.CreationTimestamp.Compare(y.CreationTimestamp.Time) }))
	ready := func(c corev1.PodCondition) bool { return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue }
	if ip := m.Pod.Status.PodIP; ip != "" && slices.ContainsFunc(m.Pod.Status.Conditions, ready) {
		if m.Report, err = r.mirrorReport(ctx, net.JoinHostPort(ip, strconv.Itoa(int(desired.PortHealth)))); err != nil {
			m.Problem = "read the mirror's status: " + err.Error()
		}
	}
	m.Expiry, err = r.mirrorExpiry(ctx, b)
	return err
}

// mirrorCreateFailure returns why Kubernetes cannot create the mirror's pod, or "".
func (r *Reconciler) mirrorCreateFailure(ctx context.Context, b *v1alpha1.FelixBroker) (string, error) {
	d, err := r.readMirrorDeployment(ctx, b)
	if err != nil {
		return "", err
	}
	for _, c := range d.Status.Conditions {
		if c.Type == appsv1.DeploymentReplicaFailure && c.Status == corev1.ConditionTrue {
			return c.Message, nil
		}
	}
	return "", nil
}

// mirrorExpiry returns when the certificate in the source's Secret expires, or the zero time if there is none.
func (r *Reconciler) mirrorExpiry(ctx context.Context, b *v1alpha1.FelixBroker) (time.Time, error) {
	p := r.pollStateOf(b)
	if !r.readRecently(b, mirrorSecretPollKey, idlePolls) {
		data, err := r.secretData(ctx, r.cfg.Live, b, b.Spec.Mirror.SourceSecret)
		if err != nil {
			return p.mirrorExpiry, err
		}
		cert, _ := parseCertificate("mirror", data[corev1.TLSCertKey])
		p.mirrorExpiry = cert.NotAfter
		r.markRead(b, mirrorSecretPollKey)
	}
	return p.mirrorExpiry, nil
}

// fetchMirrorReport requests the report of the mirror at addr. It uses no proxy and follows no redirect.
func fetchMirrorReport(ctx context.Context, addr string) (*mirrorstatus.Report, error) {
	ctx, cancel := context.WithTimeout(ctx, mirrorReportTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/status", nil)
	if err != nil {
		return nil, err
	}
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("HTTP status %d", resp.StatusCode)
	}
	var report mirrorstatus.Report
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxMirrorReportBytes)).Decode(&report); err != nil {
		return nil, err
	}
	return &report, nil
}
