package kubectl

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/cli/clusterops"
	"felix.dev/felix/internal/cli/kubectl/kube"
)

// adminTimeout limits an admin API call to one broker. A call that times out may be retried on another broker.
const adminTimeout = 12 * time.Second

// hedgeDelay is how long a status request may be in flight before the next broker is also queried.
const hedgeDelay = 2 * time.Second

// adminClients calls the admin APIs of a FelixBroker's pods.
type adminClients struct {
	api      *kube.API
	broker   *v1alpha1.FelixBroker
	identity *kube.Identity
	pods     []string // names of the running pods, with the ready pods first

	mu      sync.Mutex // guards clients
	clients map[string]*admin.Client
}

// connectAdmin obtains credentials and returns clients for the running pods.
func (a *app) connectAdmin(ctx context.Context, api *kube.API, b *v1alpha1.FelixBroker, pods []corev1.Pod) (*adminClients, error) {
	identity, err := api.Identify(ctx, b, a.account)
	if err != nil {
		return nil, err
	}
	return &adminClients{api: api, broker: b, identity: identity, pods: runningPods(b, pods), clients: map[string]*admin.Client{}}, nil
}

// connectPods lists a FelixBroker's pods, if it may, and calls connectAdmin.
func (a *app) connectPods(ctx context.Context, api *kube.API, b *v1alpha1.FelixBroker) (*adminClients, error) {
	pods, err := api.Pods(ctx, b.Name)
	if err != nil && len(b.Status.Brokers) == 0 {
		return nil, err // without the pod list or status.brokers, no pod names are known
	}
	return a.connectAdmin(ctx, api, b, pods)
}

// runningPods returns the names of the running pods, ready pods first. If pods is nil, which means that the pods were
// not listed, it returns the pod names in the FelixBroker's status.
func runningPods(b *v1alpha1.FelixBroker, pods []corev1.Pod) []string {
	var names, unready []string
	if pods == nil {
		for _, s := range b.Status.Brokers {
			names = append(names, s.Name)
		}
		return names
	}
	for i := range pods {
		p := &pods[i]
		switch {
		case p.Status.Phase != corev1.PodRunning || p.DeletionTimestamp != nil:
		case slices.ContainsFunc(p.Status.Conditions, func(c corev1.PodCondition) bool { return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue }):
			names = append(names, p.Name)
		default:
			unready = append(unready, p.Name)
		}
	}
	return append(names, unready...)
}

func (q *adminClients) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, c := range q.clients {
		c.HTTP.CloseIdleConnections()
	}
}

func (q *adminClients) clientFor(pod string) *admin.Client {
	q.mu.Lock()
	defer q.mu.Unlock()
	c := q.clients[pod]
	if c == nil {
		c = q.api.Admin(q.broker, pod, q.identity)
		q.clients[pod] = c
	}
	return c
}

var errNoPods = errors.New("no broker pod is running")

// tryEach calls one broker after another until a call succeeds or fails with an error that is not worth retrying. A
// missing permission ends the attempts, because every pod requires the same permission.
func (q *adminClients) tryEach(ctx context.Context, call clusterops.Request) error {
	err := errNoPods
	for _, pod := range q.pods {
		var retry bool
		if retry, err = q.callPod(ctx, pod, call); !retry {
			return err
		}
	}
	return err
}

// callPod calls the broker in one pod, and reports whether a failed call is worth retrying on another broker.
func (q *adminClients) callPod(ctx context.Context, pod string, call clusterops.Request) (retry bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, adminTimeout)
	defer cancel()
	err = call(ctx, q.clientFor(pod))
	if err == nil {
		return false, nil
	}
	if denied, ok := errors.AsType[*kube.Denied](err); ok {
		return false, denied
	}
	if response, ok := errors.AsType[*admin.Error](err); ok {
		switch response.Code {
		case admin.CodeNoLeader, admin.CodeDraining, admin.CodeShardUnavailable, admin.CodeInternal:
			return true, fmt.Errorf("broker in pod %s: %w", pod, err)
		default:
			return false, fmt.Errorf("broker in pod %s: %w", pod, err)
		}
	}
	return true, fmt.Errorf("query the broker in pod %s: %w", pod, err)
}

type podResult[T any] struct {
	pod   string
	value T
	err   error
}

// callAll calls the brokers in the given pods with limited concurrency, and returns the results in the same order.
func callAll[T any](ctx context.Context, q *adminClients, pods []string, call func(context.Context, *admin.Client) (T, error)) []podResult[T] {
	all := make([]podResult[T], len(pods))
	var group errgroup.Group
	group.SetLimit(maxConcurrentQueries)
	for i, pod := range pods {
		all[i].pod = pod
		group.Go(func() error {
			_, all[i].err = q.callPod(ctx, pod, func(ctx context.Context, c *admin.Client) (err error) {
				all[i].value, err = call(ctx, c)
				return err
			})
			return nil
		})
	}
	_ = group.Wait() // the goroutines never fail; each stores its error in its podResult
	return all
}

func clusterStatus(ctx context.Context, c *admin.Client) (admin.ClusterStatus, error) {
	return c.ClusterStatus(ctx)
}

type statusResult struct {
	status *admin.ClusterStatus
	retry  bool
	err    error
}

// queryCluster returns the cluster status from a broker that has quorum. If there is none, it returns the status that
// lists the most members, because an empty broker that is waiting to join also responds. It queries the next broker
// after an unusable response or after hedgeDelay, so that a dead node does not block the command.
func (q *adminClients) queryCluster(ctx context.Context) (*admin.ClusterStatus, error) {
	results := make(chan statusResult, len(q.pods))
	var group sync.WaitGroup
	defer group.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	started, inFlight := 0, 0
	next := func() {
		if started == len(q.pods) {
			return
		}
		pod := q.pods[started]
		started, inFlight = started+1, inFlight+1
		group.Go(func() {
			var st admin.ClusterStatus
			retry, err := q.callPod(ctx, pod, func(ctx context.Context, c *admin.Client) (err error) {
				st, err = c.ClusterStatus(ctx)
				return err
			})
			results <- statusResult{&st, retry, err}
		})
	}
	var minority *admin.ClusterStatus
	err := errNoPods
	for next(); inFlight > 0; {
		select {
		case <-time.After(hedgeDelay):
		case a := <-results:
			inFlight--
			switch {
			case a.err != nil && !a.retry:
				return nil, a.err
			case a.err != nil:
				err = a.err
			case a.status.Leader != "" && a.status.Problem == "":
				return a.status, nil
			case minority == nil || len(a.status.Brokers) > len(minority.Brokers):
				minority = a.status
			}
		}
		next()
	}
	if minority != nil {
		return minority, nil
	}
	return nil, err
}
