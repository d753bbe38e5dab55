package admin

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"felix.dev/felix/broker/auth"
)

// Sort orders for subscriptions.
const (
	SortID      = "id"      // by node, then oldest first; the default
	SortLag     = "lag"     // highest lag first
	SortDropped = "dropped" // most records dropped first
)

// SubscriptionList is a list of subscriptions on one broker or in a cluster.
type SubscriptionList struct {
	// Subscriptions in the requested order.
	Subscriptions []Subscription `json:"subscriptions"`
	// Number of matching subscriptions visible to the caller, before the limit.
	Total int `json:"total"`
	// Brokers whose subscriptions are not listed, because they are unreachable or run an older release.
	MissingBrokers []string `json:"missing_brokers,omitempty"`
}

// Rank sorts the subscriptions by SortID, SortLag or SortDropped and truncates the list to limit. Total is unchanged.
func (l *SubscriptionList) Rank(sort string, limit int) error {
	order, err := subscriptionOrder(sort)
	if err != nil {
		return err
	}
	slices.SortFunc(l.Subscriptions, order)
	l.Subscriptions = append([]Subscription{}, l.Subscriptions[:min(max(limit, 0), len(l.Subscriptions))]...)
	return nil
}

// maxSubscriptions is the default and maximum number of subscriptions in a response. A longer list is truncated.
const maxSubscriptions = 10_000

// listSubscriptions responds with the subscriptions of the streams that the caller may manage.
func (s *Server) listSubscriptions(w http.ResponseWriter, r *http.Request, p Principal) error {
	q := r.URL.Query()
	limit, err := parseLimit(q, maxSubscriptions)
	if err != nil {
		return err
	}
	sort, scope := q.Get("sort"), cmp.Or(q.Get("scope"), "broker")
	if _, err := subscriptionOrder(sort); err != nil {
		return err
	}
	if scope != "broker" && scope != "cluster" {
		return invalidRequest("scope %q: want broker or cluster", scope)
	}
	var stream Name
	if text := q.Get("stream"); text != "" {
		if stream, err = parseName(text); err != nil {
			return err
		}
		if err := requireManage(r.Context(), p, stream); err != nil {
			return err
		}
	}
	list, err := s.querySubscriptions(r.Context(), p, SubscriptionQuery{Stream: stream, Sort: sort, Limit: limit, Cluster: scope == "cluster"})
	if err != nil {
		return err
	}
	hideKeyFilters(r.Context(), p, list.Subscriptions)
	writeJSON(w, http.StatusOK, list)
	return nil
}

// hideKeyFilters replaces the filters of streams that the caller may not read, because keys are part of the records.
func hideKeyFilters(ctx context.Context, p Principal, subs []Subscription) {
	index := make(map[Name]int)
	var names []Name
	for _, sub := range subs {
		if _, known := index[sub.Name]; !known && sub.KeyFilter != "" {
			index[sub.Name] = len(names)
			names = append(names, sub.Name)
		}
	}
	if len(names) == 0 {
		return
	}
	granted, err := allowsEach(ctx, p, auth.StreamRead, names)
	if err != nil { // the list is still useful without the filters
		granted = make([]bool, len(names))
	}
	for i := range subs {
		if sub := &subs[i]; sub.KeyFilter != "" && !granted[index[sub.Name]] {
			sub.KeyFilter = "hidden"
		}
	}
}

func (s *Server) querySubscriptions(ctx context.Context, p Principal, query SubscriptionQuery) (list SubscriptionList, err error) {
	if query.Cluster && s.cfg.ClusterSubscriptions != nil {
		return s.cfg.ClusterSubscriptions.List(ctx, query, managedBy(p))
	}
	all, err := s.cfg.Subscriptions.Subscriptions(ctx, query.Stream)
	if err != nil {
		return list, err
	}
	if list.Subscriptions, err = visibleSubscriptions(ctx, p, all); err != nil {
		return list, err
	}
	list.Total = len(list.Subscriptions)
	err = list.Rank(query.Sort, query.Limit)
	return list, err
}

// visibleSubscriptions returns the subscriptions whose streams the caller may manage, checking each stream once.
func visibleSubscriptions(ctx context.Context, p Principal, all []Subscription) ([]Subscription, error) {
	index := make(map[Name]int)
	var names []Name
	for _, sub := range all {
		if _, known := index[sub.Name]; !known {
			index[sub.Name] = len(names)
			names = append(names, sub.Name)
		}
	}
	granted, err := allowsEach(ctx, p, auth.StreamManage, names)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(all), func(sub Subscription) bool { return !granted[index[sub.Name]] }), nil
}

func (s *Server) endSubscription(w http.ResponseWriter, r *http.Request, p Principal) error {
	id, err := subscriptionID(r)
	if err != nil {
		return err
	}
	sub, err := s.cfg.Subscriptions.Subscription(r.Context(), id)
	if err != nil && toError(err).Code != CodeNotFound {
		return err
	}
	granted := false
	if err == nil {
		if granted, err = p.Allows(r.Context(), auth.StreamManage, sub.Name); err != nil {
			return err
		}
	}
	if !granted {
		return noSubscription(id) // same error as for a missing subscription, to hide whether it exists
	}
	auditOf(r.Context()).setSubscription(id, &sub)
	if err := s.cfg.Subscriptions.EndSubscription(r.Context(), id); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

func subscriptionID(r *http.Request) (uint64, error) {
	id, err := strconv.ParseUint(r.PathValue("id"), 10, 64)
	if err != nil {
		return 0, invalidRequest("subscription %q: want a number", r.PathValue("id"))
	}
	return id, nil
}

func noSubscription(id uint64) *Error { return notFound("no subscription %d", id) }

func subscriptionOrder(sort string) (func(a, b Subscription) int, error) {
	byID := func(a, b Subscription) int { return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.ID, b.ID)) }
	switch sort {
	case "", SortID:
		return byID, nil
	case SortLag:
		return func(a, b Subscription) int {
			return cmp.Or(cmp.Compare(b.LagRecords, a.LagRecords), cmp.Compare(b.LagBytes, a.LagBytes), byID(a, b))
		}, nil
	case SortDropped:
		return func(a, b Subscription) int { return cmp.Or(cmp.Compare(b.Dropped, a.Dropped), byID(a, b)) }, nil
	}
	return nil, invalidRequest("sort %q: want %s, %s or %s", sort, SortID, SortLag, SortDropped)
}

// parseName parses "tenant/namespace/stream". The error is an *Error.
func parseName(s string) (Name, error) {
	parts := strings.Split(s, "/")
	if len(parts) != 3 || slices.Contains(parts, "") {
		return Name{}, invalidRequest("stream %q: want tenant/namespace/stream", s)
	}
	return Name{Tenant: parts[0], Namespace: parts[1], Stream: parts[2]}, nil
}
