package felixbroker

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/desired"
	"felix.dev/felix/controllers/fleet"
)

// dsnCheckInterval is the minimum time between checks of whether brokers still use unreferenced connection strings.
const dsnCheckInterval = time.Minute

// A database's CA certificate is copied into the same Secret as the connection string, because brokers look for the two
// files in one directory.
const (
	databaseCAKey    = "ca.crt"
	databaseCASuffix = "." + databaseCAKey
)

// reconcileDSNSecret copies the connection strings of PostgreSQL FelixStreams into the brokers' Secret. The FelixStream
// controller does not do this itself, so that the Secret has a single writer.
func (r *Reconciler) reconcileDSNSecret(ctx context.Context, b *v1alpha1.FelixBroker, cluster fleet.Cluster) error {
	if b.IsRelay() {
		return nil
	}
	current, err := r.secretData(ctx, r.cfg.Client, b, desired.DSNSecretName(b))
	if err != nil {
		return err
	}
	sources, err := r.dsnSources(ctx, b)
	if err != nil || len(sources) == 0 && current == nil {
		return err
	}
	inUse := r.dsnInUse(ctx, b, cluster, sources, current)
	copies := desired.DSNs(sources, current, inUse)
	if maps.EqualFunc(copies, current, bytes.Equal) {
		return nil
	}
	// Read the Secret again without the cache. A stale version could lack the only copy of a connection string whose
	// FelixStream was deleted.
	if current, err = r.secretData(ctx, r.cfg.Live, b, desired.DSNSecretName(b)); err != nil {
		return err
	}
	copies = desired.DSNs(sources, current, inUse)
	if current == nil && len(copies) == 0 {
		return nil
	}
	_, err = r.apply(ctx, b, newSecret(b, desired.DSNSecretName(b), corev1.SecretTypeOpaque, copies))
	return err
}

// dsnSources returns the connection strings that FelixStreams reference, keyed as in the brokers' Secret. A value is
// nil if the user's Secret is missing or invalid. The FelixStream controller reports that problem.
func (r *Reconciler) dsnSources(ctx context.Context, b *v1alpha1.FelixBroker) (map[string][]byte, error) {
	var all v1alpha1.FelixStreamList
	if err := r.cfg.Client.List(ctx, &all, client.InNamespace(b.Namespace)); err != nil {
		return nil, fmt.Errorf("list FelixStreams: %w", err)
	}
	out := map[string][]byte{}
	for i := range all.Items {
		s := &all.Items[i]
		if s.Spec.Postgres == nil || !references(s.Namespace, s.Spec.BrokerRef, b) {
			continue
		}
		key, err := desired.DSNKey(s)
		if err != nil {
			continue
		}
		// Only Secrets in the FelixStream's own namespace may be used.
		secret, err := readSecret(ctx, r.cfg.Secrets, s.Namespace, s.Spec.Postgres.SecretRef.Name)
		if err != nil {
			return nil, err
		}
		out[key], _, _ = desired.DSN(s, secret)
		switch caKey := key + databaseCASuffix; {
		case len(caKey) > validation.DNS1123SubdomainMaxLength: // Skip the CA, because its Secret key would be too long.
		case out[key] == nil:
			out[caKey] = nil
		case len(secret.Data[databaseCAKey]) > 0:
			out[caKey] = secret.Data[databaseCAKey]
		}
	}
	return out, nil
}

// dsnInUse returns a function that reports whether the brokers may still need a connection string that no FelixStream
// references. The function reports true for every key if the brokers' streams could not be listed or no check is due.
func (r *Reconciler) dsnInUse(ctx context.Context, b *v1alpha1.FelixBroker, cluster fleet.Cluster, sources, current map[string][]byte) func(string) bool {
	all := func(string) bool { return true }
	unreferenced := false
	for key := range current {
		_, referenced := sources[key]
		unreferenced = unreferenced || !referenced
	}
	now := r.cfg.Clock.Now()
	if !unreferenced || cluster == nil || now.Sub(r.dsnCheckedAt.get(b.UID)) < dsnCheckInterval {
		return all
	}
	r.dsnCheckedAt.set(b.UID, now)
	streams, err := cluster.Streams(ctx, "", "")
	if err != nil {
		return all
	}
	used := map[string]bool{}
	for i := range streams {
		s := &streams[i].Spec
		if key, err := admin.FlatDSNFile(s.Tenant, s.Database.DSNFile); err == nil {
			used[key] = true
			if _, referenced := sources[key]; !referenced {
				used[key+databaseCASuffix] = true
			}
		}
	}
	return func(key string) bool { return used[key] }
}

// brokersForSecret maps a Secret to the FelixBrokers whose FelixStreams reference it.
func (r *Reconciler) brokersForSecret(ctx context.Context, object client.Object) []reconcile.Request {
	var all v1alpha1.FelixStreamList
	if err := r.cfg.Client.List(ctx, &all, client.InNamespace(object.GetNamespace())); err != nil {
		return nil // dropping the event is safe, because each FelixBroker rereads the Secret at its next poll
	}
	var out []reconcile.Request
	seen := map[string]bool{}
	for i := range all.Items {
		s := &all.Items[i].Spec
		if s.Postgres == nil || s.Postgres.SecretRef.Name != object.GetName() || seen[s.BrokerRef.Name] {
			continue
		}
		seen[s.BrokerRef.Name] = true
		out = append(out, reconcile.Request{NamespacedName: types.NamespacedName{Namespace: object.GetNamespace(), Name: s.BrokerRef.Name}})
	}
	return out
}
