package wire

var _ = register(
	func() Message { return new(ShardInspect) },
	func() Message { return new(ShardInspectInfo) },
	func() Message { return new(SubscriptionsList) },
	func() Message { return new(SubscriptionsListInfo) },
)

// ShardInspect requests one broker's view of a shard. It requires FeatureHiInspect.
type ShardInspect struct {
	TenantID  string `json:"tenant_id"`
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	Kind      string `json:"kind"` // OwnersOfStream or OwnersOfCache
	Shard     uint32 `json:"shard"`
	RequestID uint64 `json:"request_id"`
}

// MessageType returns "shard_inspect".
func (*ShardInspect) MessageType() string { return "shard_inspect" }

// ShardInspectInfo is the response to ShardInspect.
type ShardInspectInfo struct {
	View      ShardView `json:"view"`
	RequestID uint64    `json:"request_id"`
}

// MessageType returns "shard_inspect_info".
func (*ShardInspectInfo) MessageType() string { return "shard_inspect_info" }

// ShardView is one broker's view of a shard.
type ShardView struct {
	NodeID string `json:"node_id"` // the responding broker; empty outside a cluster
	Shards uint32 `json:"shards"`  // the shard count, or 0 if the stream or cache is unknown
	Role   string `json:"role"`
	Phase  string `json:"phase"`
	// Serving reports whether the broker accepts writes. If not, Reason and Detail explain why.
	Serving    bool             `json:"serving"`
	Reason     string           `json:"reason,omitempty"`
	Detail     string           `json:"detail,omitempty"`
	Generation *uint64          `json:"generation,omitempty"`
	Tail       *uint64          `json:"tail,omitempty"`
	Committed  *uint64          `json:"committed,omitempty"`
	Assignment *ShardAssignment `json:"assignment,omitempty"`
	Replicas   []ReplicaView    `json:"replicas,omitempty"`
}

// ShardAssignment lists the brokers that store a shard.
type ShardAssignment struct {
	Generation uint64   `json:"generation"`
	Leader     string   `json:"leader"`
	Replicas   []string `json:"replicas"` // the followers, excluding the leader; must not be nil
	Draining   bool     `json:"draining,omitempty"`
	Successor  string   `json:"successor,omitempty"`
}

// ReplicaView is a leader's view of another replica.
type ReplicaView struct {
	NodeID string `json:"node_id"`
	Role   string `json:"role"`
	State  string `json:"state"`
}

// SubscriptionsList requests a page of one broker's subscriptions. It requires FeatureHiInspect.
type SubscriptionsList struct {
	Filter    SubscriptionFilter  `json:"filter,omitzero"`
	Limit     uint32              `json:"limit,omitempty"`
	Cursor    *SubscriptionCursor `json:"cursor,omitempty"`
	RequestID uint64              `json:"request_id"`
}

// MessageType returns "subscriptions_list".
func (*SubscriptionsList) MessageType() string { return "subscriptions_list" }

// SubscriptionFilter selects the subscriptions that match all of its set fields. Dropping matches those that have
// dropped records.
type SubscriptionFilter struct {
	TenantID  *string `json:"tenant_id,omitempty"`
	Namespace *string `json:"namespace,omitempty"`
	Stream    *string `json:"stream,omitempty"`
	Shard     *uint32 `json:"shard,omitempty"`
	Principal *string `json:"principal,omitempty"`
	Dropping  bool    `json:"dropping,omitempty"`
}

// SubscriptionCursor is a position in the list of subscriptions, which is sorted by these fields.
type SubscriptionCursor struct {
	StreamRef

	Shard        uint32 `json:"shard"`
	SubscriberID uint64 `json:"subscriber_id"`
}

// SubscriptionView describes a subscription.
type SubscriptionView struct {
	SubscriptionCursor

	SubscriptionID uint64 `json:"subscription_id,omitempty"`
	Peer           string `json:"peer,omitempty"`
	Principal      string `json:"principal,omitempty"`
	Policy         string `json:"policy"`
	// Depth is the subscriber's lag in batches, and Capacity is its lag limit. Dropped counts dropped records.
	Depth    uint64  `json:"depth"`
	Capacity uint64  `json:"capacity"`
	Dropped  uint64  `json:"dropped"`
	Position *uint64 `json:"position,omitempty"`
	Tail     uint64  `json:"tail"`
	AgeMS    uint64  `json:"age_ms"`
}

// SubscriptionsListInfo is the response to SubscriptionsList.
type SubscriptionsListInfo struct {
	NodeID        string              `json:"node_id"`
	Subscriptions []SubscriptionView  `json:"subscriptions"`
	NextCursor    *SubscriptionCursor `json:"next_cursor,omitempty"`
	RequestID     uint64              `json:"request_id"`
}

// MessageType returns "subscriptions_list_info".
func (*SubscriptionsListInfo) MessageType() string { return "subscriptions_list_info" }

func (m *SubscriptionsListInfo) withDefaults() Message {
	c := *m
	if c.Subscriptions == nil {
		c.Subscriptions = []SubscriptionView{}
	}
	return &c
}
