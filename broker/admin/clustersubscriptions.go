package admin

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"felix.dev/felix/broker/auth"
)

// StreamFilter returns the subset of streams that a request may access.
type StreamFilter func(ctx context.Context, names []Name) ([]Name, error)

// ClusterSubscriptions gives access to the subscriptions on all brokers of a cluster.
type ClusterSubscriptions interface {
	// List returns the subscriptions that match the query, for streams that pass the filter. query.Limit is positive.
	List(ctx context.Context, query SubscriptionQuery, allowed StreamFilter) (SubscriptionList, error)
	// End ends a subscription on the given broker and returns the subscription. The error has code CodeNotFound unless
	// the subscription exists and its stream passes the filter.
	End(ctx context.Context, node string, id uint64, allowed StreamFilter) (Subscription, error)
}

func managedBy(p Principal) StreamFilter {
	return func(ctx context.Context, names []Name) ([]Name, error) {
		granted, err := allowsEach(ctx, p, auth.StreamManage, names)
		if err != nil {
			return nil, err
		}
		var allowed []Name
		for i, name := range names {
			if granted[i] {
				allowed, auditOf(ctx).authorized = append(allowed, name), true
			}
		}
		return allowed, nil
	}
}

// endClusterSubscription ends a subscription on any broker. The node is in the path, because an older broker would
// ignore a query parameter and end a local subscription with the same ID.
func (s *Server) endClusterSubscription(w http.ResponseWriter, r *http.Request, p Principal) error {
	id, err := subscriptionID(r)
	if err != nil {
		return err
	}
	if s.cfg.ClusterSubscriptions == nil {
		return notFound("this broker is not part of a cluster")
	}
	sub, err := s.cfg.ClusterSubscriptions.End(r.Context(), r.PathValue("node"), id, managedBy(p))
	if err != nil {
		return err
	}
	auditOf(r.Context()).setSubscription(id, &sub)
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// EndSubscriptionOn ends a subscription on any broker of the cluster.
func (c *Client) EndSubscriptionOn(ctx context.Context, node string, id uint64) error {
	path := "/v1/cluster/brokers/" + url.PathEscape(node) + "/subscriptions/" + strconv.FormatUint(id, 10)
	_, err := c.do(ctx, http.MethodDelete, path, nil, nil, nil)
	return err
}
