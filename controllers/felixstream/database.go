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

// database is what is known of the connection string of a stream that is in a database. The brokers' copy is made by the
// controller of FelixBrokers; what is in it is compared here, and nothing more.
type database struct {
	// invalid is why there can be no copy, whatever the Secret holds.
	invalid *status.StreamProblem
	// absent is why the Secret has no connection string.
	absent *status.StreamProblem
	// copied says that the brokers have one, and current that it is what the Secret says.
	copied, current bool
}

// readDatabase reads the Secret that a FelixStream names and the brokers' copy of it. Nil: it is in no database.
func (r *Reconciler) readDatabase(ctx context.Context, s *v1alpha1.FelixStream, b *v1alpha1.FelixBroker) (*database, error) {
	if s.Spec.Postgres == nil {
		return nil, nil
	}
	key, err := desired.DSNKey(s)
	if err != nil {
		return &database{invalid: stop(v1alpha1.ReasonInvalid, "cannot derive a connection string file name from the tenant and spec.postgres.secretRef: %s", err)}, nil
	}
	source, err := readSecret(ctx, r.cfg.Secrets, s.Namespace, s.Spec.Postgres.SecretRef.Name)
	if err != nil {
		return nil, err
	}
	out := &database{}
	text, reason, message := desired.DSN(s, source)
	if text == nil {
		out.absent = stop(reason, "%s", message)
	}
	if b == nil {
		return out, nil
	}
	copies, err := readSecret(ctx, r.cfg.Client, b.Namespace, desired.DSNSecretName(b))
	if err != nil {
		return nil, err
	}
	if copies != nil {
		held := copies.Data[key]
		out.copied = held != nil
		out.current = out.copied && bytes.Equal(held, text)
	}
	return out, nil
}

// readSecret reads one; nil: there is none.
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

// missing is why a stream cannot be made: brokers would not find its database; nil: they would.
func (d *database) missing() *status.StreamProblem {
	switch {
	case d == nil:
		return nil
	case d.absent != nil:
		return d.absent
	case !d.copied:
		return stop(v1alpha1.ReasonApplying, "waiting for the connection string to be copied to the brokers' Secret")
	default:
		return nil
	}
}

// behind is why brokers may go on with another connection string than the Secret has; nil: they do not.
func (d *database) behind() *status.StreamProblem {
	switch {
	case d == nil:
		return nil
	case d.absent != nil && d.copied:
		return stop(d.absent.Reason, "%s; the brokers continue to use the last copied connection string", d.absent.Message)
	case d.absent != nil:
		return d.absent
	case !d.current:
		return stop(v1alpha1.ReasonApplying, "waiting for the current connection string to be copied to the brokers' Secret")
	default:
		return nil
	}
}

// handed says what is to be said of a stream that is there beside its settings.
func handed(s *situation, d decision) decision {
	if d.settings == nil {
		d.settings = s.database.behind()
		d.waits = d.waits || d.settings != nil && d.settings.Reason == v1alpha1.ReasonApplying
	}
	return d
}

// namedBy are the FelixStreams that name a Secret.
func (r *Reconciler) namedBy(ctx context.Context, o client.Object) []reconcile.Request {
	return requests(r.list(ctx, o.GetNamespace(), indexSecret, o.GetName()), "")
}
