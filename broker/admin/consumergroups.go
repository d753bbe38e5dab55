package admin

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
)

// KafkaGroupPrefix precedes the name of a Kafka consumer group in a ConsumerGroupList and in metrics.
const KafkaGroupPrefix = "kafka:"

// ConsumerGroups reports the consumer groups of a broker or its cluster.
type ConsumerGroups interface {
	// ConsumerGroups lists the groups of the streams that pass the filter. The caller sorts and totals the list.
	ConsumerGroups(ctx context.Context, allowed StreamFilter) (ConsumerGroupList, error)
}

// ConsumerGroupQuery selects consumer groups. An empty field matches everything.
type ConsumerGroupQuery struct{ Tenant, Namespace, Stream, Group string }

// ConsumerGroupList is a list of consumer groups.
type ConsumerGroupList struct {
	Groups []ConsumerGroup `json:"groups"`
	// Lag is the sum of the lag of the listed groups.
	Lag uint64 `json:"lag"`
	// MissingShards counts the shards that could not be queried. The totals omit them.
	MissingShards int `json:"missing_shards,omitempty"`
	// Unreachable lists the brokers that did not respond.
	Unreachable []string `json:"unreachable,omitempty"`
}

// ConsumerGroup is a group's progress on all shards of its stream.
type ConsumerGroup struct {
	Name
	Group       string               `json:"group"`
	Lag         uint64               `json:"lag"`
	InFlight    uint64               `json:"in_flight"`
	DeadLetters uint64               `json:"dead_letters"`
	Lost        uint64               `json:"lost,omitempty"`
	Shards      []ConsumerGroupShard `json:"shards"`
	// KafkaGroup is the name that Kafka clients use for the group. It is empty for a native group.
	KafkaGroup string `json:"kafka_group,omitempty"`
}

// ConsumerGroupShard is a group's progress on one shard. If the group has not polled the shard yet, the lag is measured
// from the shard's oldest record.
type ConsumerGroupShard struct {
	Shard  uint32 `json:"shard"`
	Broker string `json:"broker,omitempty"`
	// Committed is the offset below which the group has finished all records. Tail is the shard's next offset.
	Committed   uint64 `json:"committed"`
	Tail        uint64 `json:"tail"`
	Lag         uint64 `json:"lag"`
	InFlight    uint64 `json:"in_flight"`
	DeadLetters uint64 `json:"dead_letters"`
	// Lost counts the records that retention, compaction or a trim removed before the group finished them. On a Quorum stream, it can
	// be too high by one for each leader change among them.
	Lost uint64 `json:"lost,omitempty"`
}

func (s *Server) listConsumerGroups(w http.ResponseWriter, r *http.Request, p Principal) (err error) {
	q := r.URL.Query()
	differs := func(parameter, value string) bool { return q.Get(parameter) != "" && q.Get(parameter) != value }
	var list ConsumerGroupList
	if s.cfg.ConsumerGroups != nil {
		stream := Name{Tenant: q.Get("tenant"), Namespace: q.Get("namespace"), Stream: q.Get("stream")}
		list, err = s.findConsumerGroups(r.Context(), stream, func(ctx context.Context, names []Name) ([]Name, error) {
			names = slices.DeleteFunc(names, func(n Name) bool {
				return differs("tenant", n.Tenant) || differs("namespace", n.Namespace) || differs("stream", n.Stream)
			})
			return managedBy(p)(ctx, names)
		})
		if err != nil {
			return err
		}
	}
	list.Groups = slices.DeleteFunc(append([]ConsumerGroup{}, list.Groups...), func(g ConsumerGroup) bool { return differs("group", g.Group) })
	slices.SortFunc(list.Groups, func(a, b ConsumerGroup) int {
		return cmp.Or(cmp.Compare(a.String(), b.String()), cmp.Compare(a.Group, b.Group))
	})
	for i := range list.Groups {
		g := &list.Groups[i]
		for _, k := range g.Shards {
			g.Lag, g.InFlight, g.DeadLetters = g.Lag+k.Lag, g.InFlight+k.InFlight, g.DeadLetters+k.DeadLetters
			g.Lost += k.Lost
		}
		list.Lag += g.Lag
	}
	writeJSON(w, http.StatusOK, list)
	return nil
}

// findConsumerGroups asks about one stream if the query has all parts of its name and the implementation supports that.
func (s *Server) findConsumerGroups(ctx context.Context, stream Name, allowed StreamFilter) (ConsumerGroupList, error) {
	byStream, supported := s.cfg.ConsumerGroups.(interface {
		ConsumerGroupsOf(context.Context, Name, StreamFilter) (ConsumerGroupList, error)
	})
	named := stream.Tenant != "" && stream.Namespace != "" && stream.Stream != ""
	if supported && named {
		return byStream.ConsumerGroupsOf(ctx, stream, allowed)
	}
	return s.cfg.ConsumerGroups.ConsumerGroups(ctx, allowed)
}

// ConsumerGroups lists the consumer groups of the whole cluster, for the streams that the caller may manage.
func (c *Client) ConsumerGroups(ctx context.Context, query ConsumerGroupQuery) (ConsumerGroupList, error) {
	q := url.Values{"tenant": {query.Tenant}, "namespace": {query.Namespace}, "stream": {query.Stream}, "group": {query.Group}}
	var list ConsumerGroupList
	_, err := c.do(ctx, http.MethodGet, "/v1/consumer-groups", q, nil, &list)
	return list, err
}
