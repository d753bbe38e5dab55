package raft

import (
	"errors"
	"time"

	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/quorum"
	"felix.dev/felix/broker/replica"
)

func replicaMetrics(m *metrics.Replica) replica.Metrics {
	return replica.Metrics{
		Proposed: func(publishes, _ int) { m.Publishes.Add(float64(publishes)) },
		Fetched:  func(bytes int) { m.Fetched.Add(float64(bytes)) },
		Sent:     func(bytes int) { m.Sent.Add(float64(bytes)) },
		Broken:   m.Broken.Inc,
	}
}

// QuorumMetrics returns hooks that count the activity of Raft groups in m.
func QuorumMetrics(m *metrics.Quorum) quorum.Metrics {
	return quorum.Metrics{
		Leadership: func(_ uint32, leading bool) {
			if leading {
				m.Leaderships.Inc()
			}
		},
		Proposed: func(_ uint32, took time.Duration, err error) {
			switch {
			case err == nil:
				m.Proposals.With(metrics.ProposalCommitted).Inc()
				m.Commit.Observe(took.Seconds())
			case errors.Is(err, quorum.ErrOutcomeUnknown):
				m.Proposals.With(metrics.ProposalUnknown).Inc()
			default:
				m.Proposals.With(metrics.ProposalRefused).Inc()
			}
		},
		Stored: func(_ uint32, _, _ int, took time.Duration, err error) {
			if err == nil {
				m.Store.Observe(took.Seconds())
			}
		},
		Snapshot: func(_ uint32, _ time.Duration, err error) {
			if err == nil {
				m.Snapshots.Inc()
			}
		},
		Installed: func(_ uint32, _ time.Duration, err error) {
			if err == nil {
				m.Installs.Inc()
			}
		},
	}
}
