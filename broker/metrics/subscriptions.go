package metrics

import "github.com/prometheus/client_golang/prometheus"

// EndReason identifies why a subscription ended.
type EndReason string

// Reasons for the end of a subscription.
const (
	EndClient     EndReason = "client"        // the subscriber closed its QUIC stream
	EndConnection EndReason = "connection"    // the connection was closed
	EndLagged     EndReason = "lagged"        // the lag limit was exceeded; the subscriber received a resume offset
	EndSlow       EndReason = "slow_consumer" // a write to the subscriber made no progress in time
	EndTooOld     EndReason = "too_old"       // retention removed the next record
	EndDeleted    EndReason = "stream_deleted"
	EndAdmin      EndReason = "admin" // an administrator ended it, or added shards that the client cannot follow
	EndShutdown   EndReason = "shutdown"
	EndStorage    EndReason = "storage"   // the log could not be read
	EndMoved      EndReason = "moved"     // the subscriber was redirected to the shard's new broker
	EndDeposed    EndReason = "deposed"   // this broker lost leadership of the shard
	EndForbidden  EndReason = "forbidden" // the subscriber's permission was revoked or its token is no longer valid
)

// Subscriptions counts started and ended subscriptions. Package service updates it.
type Subscriptions struct {
	Started prometheus.Counter
	Ended   Counters[EndReason]
	// OnFollower counts the subscriptions and Kafka partition readers that a follower has admitted.
	OnFollower prometheus.Counter
}

func newSubscriptions(b *builder) Subscriptions {
	return Subscriptions{
		Started:    b.counter("felix_subscriptions_started_total", "Subscriptions registered."),
		OnFollower: b.counter("felix_follower_reads_started_total", "Subscribers admitted by a follower."),
		Ended: newCounters(b, "felix_subscriptions_ended_total", "Subscriptions ended.", "reason", []EndReason{
			EndClient, EndConnection, EndLagged, EndSlow, EndTooOld,
			EndDeleted, EndAdmin, EndShutdown, EndStorage, EndMoved, EndDeposed, EndForbidden,
		}),
	}
}
