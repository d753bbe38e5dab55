package felixstream

import (
	"context"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"felix.dev/felix/controllers/internal/fairqueue"
)

// cacheReadTimeout limits a read from the informer cache, which blocks only until the cache has synced.
const cacheReadTimeout = 10 * time.Second

// newQueue returns the controller's work queue, which gives each FelixBroker and namespace a share of the workers.
func (r *Reconciler) newQueue(name string, limiter workqueue.TypedRateLimiter[reconcile.Request]) workqueue.TypedRateLimitingInterface[reconcile.Request] {
	return fairqueue.New(fairqueue.Config{Name: name, Workers: r.cfg.Workers, RateLimiter: limiter, BrokerOf: r.brokerOf})
}

// brokerOf returns the FelixBroker of a request. The deleted objects of a namespace count as one nameless FelixBroker.
func (r *Reconciler) brokerOf(req reconcile.Request) types.NamespacedName {
	ctx, cancel := context.WithTimeout(context.Background(), cacheReadTimeout)
	defer cancel()
	object := r.kind.newObject()
	if err := r.cfg.Client.Get(ctx, req.NamespacedName, object, client.UnsafeDisableDeepCopy); err != nil {
		return types.NamespacedName{Namespace: req.Namespace}
	}
	return brokerKey(viewOf(object))
}
