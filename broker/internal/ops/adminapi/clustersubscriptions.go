package adminapi

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"felix.dev/felix/broker/admin"
)

// These peer calls are described in docs/internals/formats/subscriptions.md.
const (
	methodSubscribedStreams = "subscriptions.v1.streams"
	methodListSubscriptions = "subscriptions.v1.list"
	methodEndSubscription   = "subscriptions.v1.end"

	subscriptionsTimeout = 3 * time.Second // per peer call; a slower broker is reported as missing or unreachable
)

// ClusterSubscriptions implements admin.ClusterSubscriptions. A listing first collects and authorizes the streams that
// have subscribers. Each broker can then sort and truncate its own list of subscriptions to those streams.
type ClusterSubscriptions struct{ Streams Streams }

type subscriptionsRequest struct {
	Streams []admin.Name `json:"streams,omitempty"`
	Sort    string       `json:"sort,omitempty"`
	Limit   int          `json:"limit,omitempty"`
	ID      uint64       `json:"id,omitempty"`
}

type subscriptionsResponse struct {
	admin.SubscriptionList

	Streams []admin.Name `json:"streams,omitempty"`
}

// Register installs the handlers through which peers list and end this broker's subscriptions.
func (c ClusterSubscriptions) Register() {
	for _, method := range []string{methodSubscribedStreams, methodListSubscriptions, methodEndSubscription} {
		c.Streams.Peers.Transport.HandleCall(method, func(ctx context.Context, _ string, body json.RawMessage) (any, error) {
			var req subscriptionsRequest
			if err := json.Unmarshal(body, &req); err != nil {
				return nil, fmt.Errorf("broker: decode %s request: %w", method, err)
			}
			return c.serve(ctx, method, req)
		})
	}
}

func (c ClusterSubscriptions) serve(ctx context.Context, method string, req subscriptionsRequest) (out subscriptionsResponse, err error) {
	switch method {
	case methodSubscribedStreams:
		for _, s := range c.Streams.Subscribed.Streams() {
			out.Streams = append(out.Streams, admin.Name(s.Entry.Spec.Name))
		}
		return out, nil
	case methodListSubscriptions:
		out.Subscriptions = c.Streams.subscriptionsOf(c.Streams.existing(req.Streams))
	default:
		if sub, err := c.Streams.Subscription(ctx, req.ID); err == nil && slices.Contains(req.Streams, sub.Name) {
			out.Subscriptions = append(out.Subscriptions, sub)
			_ = c.Streams.EndSubscription(ctx, req.ID) // fails only if the subscription has just ended
		}
	}
	for i := range out.Subscriptions {
		out.Subscriptions[i].Node = c.Streams.Peers.Node
	}
	out.Total = len(out.Subscriptions)
	if method == methodListSubscriptions {
		err = out.Rank(req.Sort, req.Limit)
	}
	return out, err
}

func (c ClusterSubscriptions) call(ctx context.Context, node, method string, req subscriptionsRequest) (out subscriptionsResponse, err error) {
	if node == c.Streams.Peers.Node {
		return c.serve(ctx, method, req)
	}
	ctx, cancel := context.WithTimeout(ctx, subscriptionsTimeout)
	defer cancel()
	err = c.Streams.Peers.Transport.Call(ctx, node, method, req, &out)
	return out, err
}

// callAll calls all nodes in parallel and returns the successful responses by node.
func (c ClusterSubscriptions) callAll(ctx context.Context, nodes []string, method string, req subscriptionsRequest) map[string]subscriptionsResponse {
	responses, errs := make([]subscriptionsResponse, len(nodes)), make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, node := range nodes {
		wg.Go(func() { responses[i], errs[i] = c.call(ctx, node, method, req) })
	}
	wg.Wait()
	byNode := make(map[string]subscriptionsResponse, len(nodes))
	for i, node := range nodes {
		if errs[i] == nil {
			byNode[node] = responses[i]
		}
	}
	return byNode
}

// List returns the subscriptions of the allowed streams on all brokers that respond.
func (c ClusterSubscriptions) List(ctx context.Context, query admin.SubscriptionQuery, allowed admin.StreamFilter) (out admin.SubscriptionList, err error) {
	if err := c.Streams.requireCatalog(); err != nil {
		return out, err
	}
	var nodes []string
	for _, b := range c.Streams.Peers.Cluster.State().Brokers() {
		nodes = append(nodes, b.NodeID)
	}
	names, reachable := []admin.Name{query.Stream}, nodes
	if query.Stream == (admin.Name{}) {
		names, reachable = c.subscribedStreams(ctx, nodes)
	} else if _, err := c.Streams.lookup(query.Stream.CatalogName()); err != nil {
		return out, err
	}
	if names, err = allowed(ctx, names); err != nil {
		return out, err
	}
	lists := c.callAll(ctx, reachable, methodListSubscriptions, subscriptionsRequest{Streams: names, Sort: query.Sort, Limit: query.Limit})
	for _, node := range nodes {
		list, ok := lists[node]
		if !ok {
			out.MissingBrokers = append(out.MissingBrokers, node)
		}
		out.Subscriptions = append(out.Subscriptions, list.Subscriptions...)
		out.Total += list.Total
	}
	err = out.Rank(query.Sort, query.Limit)
	return out, err
}

// subscribedStreams returns the streams that have subscribers, and the brokers that responded.
func (c ClusterSubscriptions) subscribedStreams(ctx context.Context, nodes []string) (names []admin.Name, reachable []string) {
	streams := make(map[admin.Name]bool)
	for node, response := range c.callAll(ctx, nodes, methodSubscribedStreams, subscriptionsRequest{}) {
		reachable = append(reachable, node)
		for _, name := range response.Streams {
			streams[name] = true
		}
	}
	return slices.Collect(maps.Keys(streams)), reachable
}

// End ends a subscription on the given node. It returns a not-found error if the filter rejects the subscribed stream.
func (c ClusterSubscriptions) End(ctx context.Context, node string, id uint64, allowed admin.StreamFilter) (admin.Subscription, error) {
	if _, ok := c.Streams.Peers.Cluster.State().Broker(node); !ok {
		return admin.Subscription{}, noSubscriptionError(id)
	}
	unreachable := unavailableError("broker %s is unreachable or runs an older release", node)
	subscribed, err := c.call(ctx, node, methodSubscribedStreams, subscriptionsRequest{})
	if err != nil {
		return admin.Subscription{}, unreachable
	}
	names, err := allowed(ctx, subscribed.Streams)
	if err != nil {
		return admin.Subscription{}, err
	}
	ended, err := c.call(ctx, node, methodEndSubscription, subscriptionsRequest{Streams: names, ID: id})
	if err != nil {
		return admin.Subscription{}, unreachable
	}
	if len(ended.Subscriptions) == 0 {
		return admin.Subscription{}, noSubscriptionError(id)
	}
	return ended.Subscriptions[0], nil
}
