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

// Authenticator checks tokens and permissions with the API server. It is an
// auth.TokenVerifier.
type Authenticator struct {
	cfg Config

	life context.Context // of questions; ends with Close
	end  context.CancelFunc

	mu     sync.Mutex // guards closed, and tasks.Go against Close
	closed bool
	tasks  sync.WaitGroup

	// Each kind of question has a line of its own: anybody can come with tokens that
	// nobody knows, and they must not keep the permissions of others waiting.
	tokenQueue, accessQueue *reviewQueue

	tokens *reviewCache[tokenKey, *user]
	access *reviewCache[accessKey, struct{}]
}

// reviewQueue queues the review requests of one kind.
type reviewQueue struct {
	asking  chan struct{} // holds one for each that is with the API server
	waiting atomic.Int64  // those without an answer
}

var _ auth.TokenVerifier = (*Authenticator)(nil)

var (
	errTooMany = errors.New("too many pending requests to the Kubernetes API server")
	errClosed  = errors.New("the broker is shutting down")
)

// retryAfter is when a question that had no answer is worth asking again.
const retryAfter = time.Second

// New checks the configuration and makes an Authenticator of it. Close ends it.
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
	newReviewQueue := func() *reviewQueue { return &reviewQueue{asking: make(chan struct{}, cfg.MaxAsking)} }
	a := &Authenticator{cfg: cfg, tokenQueue: newReviewQueue(), accessQueue: newReviewQueue()}
	a.life, a.end = context.WithCancel(context.Background())
	a.tokens = newReviewCache[tokenKey, *user](cfg.MaxTokens, cfg.Now, a.starter(a.tokenQueue))
	a.access = newReviewCache[accessKey, struct{}](cfg.MaxDecisions, cfg.Now, a.starter(a.accessQueue))
	return a, nil
}

// Close ends all questions, which then have no answer, and waits for them.
func (a *Authenticator) Close() {
	a.mu.Lock()
	a.closed = true
	a.mu.Unlock()
	a.end()
	a.tasks.Wait()
}

// starter is start for questions of one line.
func (a *Authenticator) starter(l *reviewQueue) func(func(context.Context)) bool {
	return func(question func(context.Context)) bool { return a.start(l, question) }
}

// start runs a question on a goroutine of its own, with the time that it has; false:
// there are too many.
func (a *Authenticator) start(l *reviewQueue, question func(context.Context)) bool {
	if l.waiting.Add(1) > int64(a.cfg.MaxWaiting) {
		l.waiting.Add(-1)
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		l.waiting.Add(-1)
		return false
	}
	a.tasks.Go(func() {
		defer l.waiting.Add(-1)
		ctx, cancel := context.WithTimeout(a.life, a.cfg.Timeout)
		defer cancel()
		question(ctx)
	})
	return true
}

// review takes one of the places at the API server and asks. The error says why there
// is no answer.
func (a *Authenticator) review(ctx context.Context, l *reviewQueue, kind string, ask func(context.Context) error) error {
	select {
	case l.asking <- struct{}{}:
		defer func() { <-l.asking }()
	case <-ctx.Done():
		return a.unanswered(kind, errors.Join(errTooMany, ctx.Err()))
	}
	began := a.cfg.Now()
	err := ask(ctx)
	a.cfg.Metrics.Review.Observe(a.cfg.Now().Sub(began).Seconds())
	if err != nil {
		return a.unanswered(kind, err)
	}
	return nil
}

// unanswered says to people why a question has no answer. The log of a broker limits
// how often.
func (a *Authenticator) unanswered(kind string, err error) error {
	if a.life.Err() != nil {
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
		a.cfg.Log.Warn("Kubernetes review request failed: clients without a cached result are rejected until reviews succeed",
			slog.String("review", kind), slog.Any("error", err))
	}
	return err
}

// undecided makes the error of a question without an answer. The context's own error
// stays what it is: nobody asked the API server in vain.
func undecided(ctx context.Context, what string, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return &auth.UndecidedError{What: what, RetryAfter: retryAfter, Err: err}
}
