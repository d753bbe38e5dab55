package wire

// Reasons for a CodeUnauthenticated error on a stream that had authenticated. The broker responds to every publish that
// it accepted before it sends the error, so unacknowledged publishes were not stored.
const (
	ReasonTokenExpired = "token_expired"
	ReasonKeyRemoved   = "key_removed"
)

// Reasons for an error caused by a tenant's limit.
const (
	ReasonTenantConnections   = "tenant_connections"
	ReasonTenantSubscriptions = "tenant_subscriptions"
	ReasonTenantPublishRate   = "tenant_publish_rate"
)

// ReasonUnknownShard is the error reason for a shard that the stream does not have. The broker may not have learned of
// added shards yet.
const ReasonUnknownShard = "unknown_shard"

// ReasonNotDurable is the error reason for a request that the stream's durability, such as Memory, does not support.
const ReasonNotDurable = "not_durable"

// Reasons for a CodeShardUnavailable error that is caused by a relay's own credentials.
const (
	// ReasonUpstreamForbidden means that the relay has no token for the tenant, or that its token lacks a permission.
	ReasonUpstreamForbidden = "upstream_forbidden"
	// ReasonUpstreamTokenRejected means that the relay's token is invalid, for example because it awaits renewal.
	ReasonUpstreamTokenRejected = "upstream_token_rejected"
)
