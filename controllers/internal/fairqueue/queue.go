package fairqueue

import (
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/controller-runtime/pkg/controller/priorityqueue"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
)

// Config configures a Queue. All fields are required.
type Config struct {
	// Name labels the queue's metrics.
	Name string
	// Workers is the number of goroutines that call Get. Each must call Get again after Done.
	Workers     int
	RateLimiter workqueue.TypedRateLimiter[reconcile.Request]
	// BrokerOf returns the FelixBroker of a request. It is called while the queue is locked.
	BrokerOf func(reconcile.Request) types.NamespacedName
}

// Queue is a fair work queue. It implements controller-runtime's priority queue, so that event handlers tell it which
// requests come from the initial list of objects.
type Queue struct {
	workqueue.TypedRateLimitingInterface[reconcile.Request]

	order *scheduler
}

var _ priorityqueue.PriorityQueue[reconcile.Request] = (*Queue)(nil)

// New returns a Queue. The caller must call ShutDown when it is done.
func New(cfg Config) *Queue {
	order := newScheduler(cfg.Workers, cfg.BrokerOf)
	ready := workqueue.NewTypedWithConfig(workqueue.TypedQueueConfig[reconcile.Request]{Name: cfg.Name, Queue: order})
	delayed := workqueue.NewTypedDelayingQueueWithConfig(workqueue.TypedDelayingQueueConfig[reconcile.Request]{Name: cfg.Name, Queue: ready})
	limited := workqueue.NewTypedRateLimitingQueueWithConfig(cfg.RateLimiter,
		workqueue.TypedRateLimitingQueueConfig[reconcile.Request]{DelayingQueue: delayed})
	return &Queue{TypedRateLimitingInterface: limited, order: order}
}

// Add enqueues a request as a change.
func (q *Queue) Add(req reconcile.Request) {
	q.order.announceChange(req)
	q.TypedRateLimitingInterface.Add(req)
}

// AddWithOpts enqueues requests. Those with a delay or a negative priority are polls, and the others are changes.
func (q *Queue) AddWithOpts(o priorityqueue.AddOpts, requests ...reconcile.Request) {
	for _, req := range requests {
		switch {
		case o.RateLimited:
			q.AddRateLimited(req)
		case o.After > 0:
			q.AddAfter(req, o.After)
		case o.Priority != nil && *o.Priority < 0:
			q.TypedRateLimitingInterface.Add(req)
		default:
			q.Add(req)
		}
	}
}

// GetWithPriority is like Get. The priority is always 0.
func (q *Queue) GetWithPriority() (req reconcile.Request, priority int, shutdown bool) {
	req, shutdown = q.Get()
	return req, 0, shutdown
}

// Done reports that a worker has finished a request.
func (q *Queue) Done(req reconcile.Request) {
	q.order.finish(req)
	q.TypedRateLimitingInterface.Done(req)
}
