package felixstream

import (
	"context"
	"errors"
	"time"

	ctrl "sigs.k8s.io/controller-runtime"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/fleet"
)

// Most reconciles are polls that find nothing to do, and those of a FelixBroker share one list of its streams. The list
// only saves requests. Any other reconcile reads its own stream, and so does a poll for which there is no list. A change
// therefore costs the same with any number of streams, and a failed list changes no status.

const (
	// listsPerPollInterval sets the maximum age of the list that polls use.
	listsPerPollInterval = 4
	// siteListTTL is the maximum age of the list that shows the cluster's part in mirroring.
	siteListTTL = 3 * time.Second
	// minRetryDelay is the time between the creation of a stream and the first check of its shards.
	minRetryDelay = 500 * time.Millisecond
)

// fetchStream adds the brokers' state to a snapshot.
func (r *Reconciler) fetchStream(ctx context.Context, s *snapshot, cluster fleet.Cluster) {
	cached, name := r.lists.of(brokerKey(s.stream)), wireName(s.stream)
	list := func(ctx context.Context) ([]admin.Stream, error) {
		streams, err := cluster.Streams(ctx, "", "")
		if err != nil {
			ctrl.LoggerFrom(ctx).Info("cannot list streams", "broker", brokerKey(s.stream).String(), "error", err.Error())
		}
		return streams, err
	}
	if isPoll(s) {
		s.actual = cached.poll(ctx, name, r.cfg.PollInterval/listsPerPollInterval, list)
		if r.isUneventful(s) {
			return
		}
	}
	var err error
	s.actual, err = readStream(ctx, s, cluster, cached)
	if m := s.broker.Spec.Mirror; err == nil && s.actual == nil && isMirrored(m, name) {
		var all []admin.Stream
		all, err = cached.all(ctx, siteListTTL, list)
		s.site = siteOf(m, all)
	}
	if err != nil {
		s.brokerProblem = unavailableProblem(s.broker, err)
	}
}

// isPoll reports whether the FelixStream has had a stream, and an earlier reconcile has seen its spec.
func isPoll(s *snapshot) bool {
	return s.stream.Status.StreamID != "" && s.stream.Status.ObservedGeneration == s.stream.Generation
}

// isUneventful reports whether a listed stream needs no action, so that its age does not matter. The shards of a new
// stream may have opened since the list was fetched.
func (r *Reconciler) isUneventful(s *snapshot) bool {
	if s.actual == nil || streamAge(s) < r.cfg.PollInterval {
		return false
	}
	d := decide(s)
	return d.call == callNone && d.blockingProblem == nil
}

// streamAge returns the age of an existing stream. The brokers' clock may be ahead of the operator's.
func streamAge(s *snapshot) time.Duration { return s.now.Sub(s.actual.CreatedAt).Abs() }

// retryDelay returns the time until an incomplete reconcile is repeated. For a new stream, it starts short and doubles.
func (r *Reconciler) retryDelay(s *snapshot) time.Duration {
	if s.actual == nil {
		return r.cfg.RetryInterval
	}
	return min(max(streamAge(s), minRetryDelay), r.cfg.RetryInterval)
}

// readStream reads one stream from the brokers. It returns nil if the stream does not exist.
func readStream(ctx context.Context, s *snapshot, cluster fleet.Cluster, cached *cachedList) (actual *admin.Stream, err error) {
	if err := cached.recentOutage(); err != nil {
		return nil, err
	}
	stream, err := cluster.Stream(ctx, wireName(s.stream))
	cached.evict(wireName(s.stream))
	switch {
	case err == nil:
		actual = &stream
	case errors.Is(err, &admin.Error{Code: admin.CodeNotFound}):
	case errors.Is(err, &admin.Error{Code: admin.CodeInvalidRequest}): // no stream has an invalid name, and creating one reports why
	case classifyError(s.broker, err).permanent: // the rejection may concern only this stream
		return nil, err
	default:
		cached.recordOutage(err)
		return nil, err
	}
	return actual, nil
}
