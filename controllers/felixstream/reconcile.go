package felixstream

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/fleet"
)

var _ reconcile.Reconciler = (*Reconciler)(nil)

// Reconcile looks at one FelixStream. Errors are the API server's; what the brokers do not do is in the status.
func (r *Reconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	object := r.kind.newObject()
	if err := r.cfg.Client.Get(ctx, req.NamespacedName, object); err != nil {
		if apierrors.IsNotFound(err) {
			r.numbers.forget(req.NamespacedName)
			return ctrl.Result{}, nil
		}
		return ctrl.Result{}, fmt.Errorf("felixstream: read %s: %w", req.NamespacedName, err)
	}
	stream := viewOf(object)
	s, err := r.read(ctx, stream)
	if err != nil {
		return ctrl.Result{}, err
	}
	if stream.DeletionTimestamp != nil {
		return r.end(ctx, s)
	}
	cluster := r.reach(ctx, s)
	d := decide(s)
	// The finalizer first: a stream that is made must not outlive an object that says that it should not.
	if err := r.finalize(ctx, stream, d.finalizer); err != nil {
		return ctrl.Result{}, err
	}
	d = r.act(ctx, s, d, cluster)
	settled, err := r.report(ctx, s, d)
	if err != nil {
		return ctrl.Result{}, err
	}
	d.waits = d.waits || s.actual != nil && d.stopped == nil && !settled
	return ctrl.Result{RequeueAfter: r.next(s, d)}, nil
}

// reach finds the cluster and asks it, if there is one to ask. Why it cannot be asked becomes part of the situation.
func (r *Reconciler) reach(ctx context.Context, s *situation) fleet.Cluster {
	if impediment(s) != nil {
		return nil
	}
	cluster, err := r.dial(ctx, s.broker)
	if err == nil && wireName(s.stream).IsCache() {
		cluster, err = fleet.CacheEntries(cluster)
	}
	if err != nil {
		ctrl.LoggerFrom(ctx).V(1).Info("cannot create admin API client", "broker", s.broker.Name, "error", err.Error())
		s.silent = unavailable(s.broker, err)
		return nil
	}
	if s.stream.DeletionTimestamp == nil {
		r.ask(ctx, s, cluster)
	}
	return cluster
}

// end looks at a FelixStream that is being deleted.
func (r *Reconciler) end(ctx context.Context, s *situation) (ctrl.Result, error) {
	if !controllerutil.ContainsFinalizer(s.stream, Finalizer) {
		return ctrl.Result{}, nil
	}
	var cluster fleet.Cluster
	if s.stream.Spec.DeletionPolicy == v1alpha1.StreamDelete {
		cluster = r.reach(ctx, s)
	}
	d := end(s)
	if d.call == callDelete && cluster == nil {
		// There is nothing that it could be deleted from: brokers without volumes had no such stream to begin with.
		d = decision{}
	}
	d = r.act(ctx, s, d, cluster)
	if !d.finalizer {
		r.recordEvent(s.stream, d.event)
		err := r.finalize(ctx, s.stream, false)
		return ctrl.Result{}, ignoreGone(err)
	}
	if _, err := r.report(ctx, s, d); err != nil {
		return ctrl.Result{}, err
	}
	return ctrl.Result{RequeueAfter: r.next(s, d)}, nil
}

// ignoreGone takes an object that is no more for one whose finalizer is gone.
func ignoreGone(err error) error {
	if cause := errors.Unwrap(err); apierrors.IsNotFound(cause) {
		return nil
	}
	return err
}

// next is when a FelixStream is to be looked at again, although nothing has happened to it: nobody tells the operator
// that a cluster answers by now, nor that somebody has changed a stream there. Each FelixStream has an interval a little
// different from the others', so that they do not all come at one time.
func (r *Reconciler) next(s *situation, d decision) time.Duration {
	switch {
	case s.stream.DeletionTimestamp != nil && waited(s) > fastRetryPeriod:
		return slowRetryInterval
	case d.waits:
		return r.cfg.RetryInterval
	case impediment(s) != nil:
		return 0 // a spec has to change first, and a spec that changes queues
	default:
		h := fnv.New32a()
		_, _ = h.Write([]byte(s.stream.UID))
		return r.cfg.PollInterval - r.cfg.PollInterval*time.Duration(h.Sum32()%100)/1000
	}
}
