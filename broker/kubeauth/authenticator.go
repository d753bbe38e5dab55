package kubeauth

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/metrics"
)

// Authenticator is an auth.TokenVerifier that checks tokens and permissions with the API server.
type Authenticator struct {
	cfg Config

	ctx    context.Context // parent of all reviews; canceled by Close
	cancel context.CancelFunc

	mu     sync.Mutex // guards closed, so that no review starts after Close begins to wait
	closed bool
	tasks  sync.WaitGroup

	// The queues are separate so that invalid tokens, which any client can send, do not delay access reviews, and
	// so that no flood of new reviews can postpone a revocation.
	tokenQueue, accessQueue, renewalQueue *reviewQueue
	// sessionQueue limits the open sessions that wait for the result of a token review.
	sessionQueue *reviewQueue

	tokens *reviewCache[tokenKey, *user]
	access *reviewCache[accessKey, struct{}]
}

// reviewQueue limits the concurrency and backlog of one class of reviews.
type reviewQueue struct {
	inFlight chan struct{} // semaphore for requests to the API server
	pending  atomic.Int64  // number of reviews that are queued or in flight
}

var _ auth.TokenVerifier = (*Authenticator)(nil)

var (
	errQueueFull = errors.New("too many pending requests to the Kubernetes API server")
	errClosed    = errors.New("the broker is shutting down")
)

// retryAfter is the suggested delay before retrying a failed review.
const retryAfter = time.Second

// New validates cfg and returns an Authenticator. The caller must close it.
func New(cfg Config) (*Authenticator, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg.setDefaults()
	if cfg.Metrics == nil {
		m, err := metrics.New(nil)
		if err != nil {
			return nil, err
		}
		cfg.Metrics = &m.Kubernetes
	}
	newReviewQueue := func() *reviewQueue { return &reviewQueue{inFlight: make(chan struct{}, cfg.MaxAsking)} }
	a := &Authenticator{cfg: cfg, tokenQueue: newReviewQueue(), accessQueue: newReviewQueue(), renewalQueue: newReviewQueue()}
	a.sessionQueue = newReviewQueue()
	a.ctx, a.cancel = context.WithCancel(context.Background())
	a.tokens = newReviewCache[tokenKey, *user](a, cfg.MaxTokens, a.tokenQueue)
	a.access = newReviewCache[accessKey, struct{}](a, cfg.MaxDecisions, a.accessQueue)
	a.tasks.Go(func() { a.renewPeriodically(a.renewTokens) })
	a.tasks.Go(func() { a.renewPeriodically(a.renewPermissions) })
	return a, nil
}

// Close cancels all pending reviews and waits for them to end.
func (a *Authenticator) Close() {
	a.mu.Lock()
	a.closed = true
	a.mu.Unlock()
	a.cancel()
	a.tasks.Wait()
}

// startReview runs a review on a new goroutine with the configured timeout. It returns false if the queue is full or the
// Authenticator is closed.
func (a *Authenticator) startReview(queue *reviewQueue, run func(context.Context)) bool {
	if queue.pending.Add(1) > int64(a.cfg.MaxWaiting) {
		queue.pending.Add(-1)
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		queue.pending.Add(-1)
		return false
	}
	a.tasks.Go(func() {
		defer queue.pending.Add(-1)
		ctx, cancel := context.WithTimeout(a.ctx, a.cfg.Timeout)
		defer cancel()
		run(ctx)
	})
	return true
}

// sendReview waits until fewer than MaxAsking reviews of the queue are in flight, and then calls the send callback.
func (a *Authenticator) sendReview(ctx context.Context, queue *reviewQueue, kind string, send func(context.Context) error) error {
	select {
	case queue.inFlight <- struct{}{}:
		defer func() { <-queue.inFlight }()
	case <-ctx.Done():
		return a.logFailure(kind, errors.Join(errQueueFull, ctx.Err()))
	}
	began := a.cfg.Now()
	err := send(ctx)
	a.cfg.Metrics.Review.Observe(a.cfg.Now().Sub(began).Seconds())
	if err != nil {
		return a.logFailure(kind, err)
	}
	return nil
}

// logFailure logs a failed review and returns the error for the caller. The broker's logger rate-limits the messages.
func (a *Authenticator) logFailure(kind string, err error) error {
	if a.ctx.Err() != nil {
		return errClosed
	}
	switch {
	case apierrors.IsForbidden(err):
		a.cfg.Log.Error("the Kubernetes API server denied the broker's review request: "+
			"its ServiceAccount needs the verb create on tokenreviews and subjectaccessreviews (ClusterRole felix-broker)",
			slog.String("review", kind), slog.Any("error", err))
	case apierrors.IsUnauthorized(err):
		a.cfg.Log.Error("the Kubernetes API server does not accept the broker's own token", slog.String("review", kind), slog.Any("error", err))
	default:
		a.cfg.Log.Warn("Kubernetes review request failed: active clients keep their permissions and others are rejected until reviews succeed",
			slog.String("review", kind), slog.Any("error", err))
	}
	return err
}

// undecided wraps a review failure in an auth.UndecidedError. If ctx has ended, it returns the context's error instead,
// because the API server is not at fault.
func undecided(ctx context.Context, subject string, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return &auth.UndecidedError{What: subject, RetryAfter: retryAfter, Err: err}
}
