package felixbroker

import (
	"bytes"
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
	"felix.dev/felix/controllers/pki"
	"felix.dev/felix/internal/sharedbroker"
)

// bundleCopies returns the CA bundles that clients mount: the one in b's namespace, and those in the connection ConfigMaps
// that the FelixStream controller writes to other namespaces. It omits users' own copies, which the operator does not update.
func (r *Reconciler) bundleCopies(ctx context.Context, b *v1alpha1.FelixBroker) ([]pki.BundleCopy, error) {
	var all corev1.ConfigMapList
	if err := r.cfg.Client.List(ctx, &all, client.HasLabels{sharedbroker.LabelForNamespace}); err != nil {
		return nil, fmt.Errorf("list the connection ConfigMaps: %w", err)
	}
	// A missing ConfigMap counts as a copy without the CA, because pods keep the files that they have mounted.
	own := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: b.Namespace, Name: desired.CAName(b)}}
	if err := r.cfg.Client.Get(ctx, client.ObjectKeyFromObject(own), own); client.IgnoreNotFound(err) != nil {
		return nil, fmt.Errorf("read ConfigMap %s: %w", own.Name, err)
	}
	copies := []pki.BundleCopy{bundleCopy(own)}
	name := sharedbroker.ConnectionName(client.ObjectKeyFromObject(b))
	for i := range all.Items {
		c := &all.Items[i]
		if c.Name == name && c.Labels[sharedbroker.LabelForNamespace] == c.Namespace {
			copies = append(copies, bundleCopy(c))
		}
	}
	return copies, nil
}

func bundleCopy(c *corev1.ConfigMap) pki.BundleCopy {
	return pki.BundleCopy{Namespace: c.Namespace, Name: c.Name, Bundle: []byte(c.Data[pki.KeyBundle]), Written: bundleWritten(c)}
}

// bundleWritten returns the time of the last write by the field manager of a ConfigMap's bundle, or zero if it has none.
func bundleWritten(c *corev1.ConfigMap) time.Time {
	for _, entry := range c.ManagedFields {
		ownsBundle := entry.FieldsV1 != nil && bytes.Contains(entry.FieldsV1.GetRawBytes(), []byte(`"f:`+pki.KeyBundle+`"`))
		if ownsBundle && entry.Time != nil {
			return entry.Time.Time
		}
	}
	return time.Time{}
}
