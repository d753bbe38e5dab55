package felixstream

import (
	"bytes"
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
	"felix.dev/felix/controllers/status"
)

// dsnState is the observed state of a PostgreSQL stream's connection string. The FelixBroker controller copies the
// string from the user's Secret (the source) to the brokers' Secret. This controller only compares the copy with the
// source.
type dsnState struct {
	// invalidRef explains why the Secret reference is unusable, regardless of the Secret's contents.
	invalidRef *status.StreamProblem
	// sourceProblem explains why the source Secret provides no connection string.
	sourceProblem *status.StreamProblem
	// copied is true if the brokers' Secret has a copy. upToDate is true if the copy also equals the source.
	copied, upToDate bool
}

// readDSNState reads a FelixStream's source Secret and the brokers' copy. It returns nil for a stream without PostgreSQL.
func (r *Reconciler) readDSNState(ctx context.Context, s *v1alpha1.FelixStream, b *v1alpha1.FelixBroker) (*dsnState, error) {
	if s.Spec.Postgres == nil {
		return nil, nil
	}
	key, err := desired.DSNKey(s)
	if err != nil {
		return &dsnState{invalidRef: newProblem(v1alpha1.ReasonInvalid, "cannot derive a connection string file name from the tenant and spec.postgres.secretRef: %s", err)}, nil
	}
	source, err := readSecret(ctx, r.cfg.Secrets, s.Namespace, s.Spec.Postgres.SecretRef.Name)
	if err != nil {
		return nil, err
	}
	out := &dsnState{}
	text, reason, message := desired.DSN(s, source)
	if text == nil {
		out.sourceProblem = newProblem(reason, "%s", message)
	}
	if b == nil {
		return out, nil
	}
	copies, err := readSecret(ctx, r.cfg.Client, b.Namespace, desired.DSNSecretName(b))
	if err != nil {
		return nil, err
	}
	if copies != nil {
		stored := copies.Data[key]
		out.copied = stored != nil
		out.upToDate = out.copied && bytes.Equal(stored, text)
	}
	return out, nil
}

// readSecret returns nil and no error if the Secret does not exist.
func readSecret(ctx context.Context, from client.Reader, namespace, name string) (*corev1.Secret, error) {
	secret := &corev1.Secret{}
	err := from.Get(ctx, types.NamespacedName{Namespace: namespace, Name: name}, secret)
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("felixstream: read Secret %s: %w", name, err)
	}
	return secret, nil
}

// missingProblem returns why the stream cannot be created for lack of a connection string, or nil.
func (d *dsnState) missingProblem() *status.StreamProblem {
	switch {
	case d == nil:
		return nil
	case d.sourceProblem != nil:
		return d.sourceProblem
	case !d.copied:
		return newProblem(v1alpha1.ReasonApplying, "waiting for the connection string to be copied to the brokers' Secret")
	default:
		return nil
	}
}

// staleProblem returns why the brokers' copy of the connection string may differ from the source, or nil.
func (d *dsnState) staleProblem() *status.StreamProblem {
	switch {
	case d == nil:
		return nil
	case d.sourceProblem != nil && d.copied:
		return newProblem(d.sourceProblem.Reason, "%s; the brokers continue to use the last copied connection string", d.sourceProblem.Message)
	case d.sourceProblem != nil:
		return d.sourceProblem
	case !d.upToDate:
		return newProblem(v1alpha1.ReasonApplying, "waiting for the current connection string to be copied to the brokers' Secret")
	default:
		return nil
	}
}

// withDSNProblem reports a stale connection string in d, unless d already reports a problem with the settings.
func withDSNProblem(s *snapshot, d decision) decision {
	if d.settingsProblem == nil {
		d.settingsProblem = s.database.staleProblem()
		d.retry = d.retry || d.settingsProblem != nil && d.settingsProblem.Reason == v1alpha1.ReasonApplying
	}
	return d
}

func (r *Reconciler) streamsUsingSecret(ctx context.Context, o client.Object) []reconcile.Request {
	return reconcileRequests(r.listOrLog(ctx, o.GetNamespace(), indexSecret, o.GetName()), "")
}
