package admin

import (
	"cmp"
	"context"
	"net/http"
	"regexp"
	"strings"

	"felix.dev/felix/internal/base/audit"
)

const (
	streamPattern  = "/v1/streams/{tenant}/{namespace}/{stream}"
	cachePattern   = "/v1/caches/{tenant}/{namespace}/{cache}"
	standbyPattern = standbysPath + "/{tenant}/{namespace}/{stream}"
	// unaudited is the action of a route that changes nothing, or only copies data after an audited request began the copy.
	unaudited = "-"
)

// auditActions names the action of each route whose method is not GET. A route that is missing here is audited with its
// method and pattern as the action, and fails a test.
var auditActions = map[string]string{
	"POST /v1/streams":                           "stream.create",
	"PATCH " + streamPattern:                     "stream.update",
	"DELETE " + streamPattern:                    "stream.delete",
	"POST /v1/caches":                            "cache.create",
	"PATCH " + cachePattern:                      "cache.update",
	"DELETE " + cachePattern:                     "cache.delete",
	"PUT " + streamPattern + "/groups/{group}":   "group.configure",
	"PATCH " + streamPattern + "/groups/{group}": "group.update",

	"DELETE /v1/subscriptions/{id}":                        "subscription.end",
	"DELETE /v1/cluster/brokers/{node}/subscriptions/{id}": "subscription.end",

	"POST " + revocationsPath:            "token.revoke",
	"POST " + revocationsPath + "/lift":  "token.lift",
	"POST " + revocationsPath + "/merge": "token.merge_revocations",
	"POST " + signOutsPath:               "token.sign_out",
	"POST " + signOutsPath + "/merge":    "token.merge_sign_outs",

	"POST /v1/restores": "restore.begin",
	"POST /v1/restores/{tenant}/{namespace}/{stream}/finish": "restore.finish",

	"POST " + standbysPath:                "standby.create",
	"PATCH " + standbyPattern:             "standby.update",
	"POST " + standbyPattern + "/demote":  "stream.demote",
	"POST " + standbyPattern + "/promote": "stream.promote",

	"PATCH /v1/cluster":                            "cluster.update",
	"POST /v1/cluster/balance":                     "cluster.balance",
	"POST /v1/cluster/finalize":                    "cluster.finalize",
	"POST " + rebalancePath:                        "rebalance.start",
	"DELETE " + rebalancePath:                      "rebalance.cancel",
	"DELETE /v1/cluster/brokers/{node}":            "broker.remove",
	"POST /v1/cluster/brokers/{node}/drain":        "broker.drain",
	"POST /v1/cluster/brokers/{node}/undrain":      "broker.undrain",
	"POST /v1/cluster/brokers/{node}/cordon":       "broker.cordon",
	"POST /v1/cluster/brokers/{node}/hold-repair":  "broker.hold_repair",
	"DELETE /v1/cluster/brokers/{node}/quarantine": "broker.delete_quarantine",
	"POST /v1/cluster/groups/{group}/move":         "raft_group.move",
	"POST /v1/cluster/groups/{group}/transfer":     "raft_group.transfer",
	"POST /v1/cluster/groups/{group}/pin":          "raft_group.pin",
	"DELETE /v1/cluster/groups/{group}/pin":        "raft_group.unpin",

	"POST /v1/cluster/shards/{tenant}/{namespace}/{stream}/{shard}/pin":   "shard.pin",
	"DELETE /v1/cluster/shards/{tenant}/{namespace}/{stream}/{shard}/pin": "shard.unpin",

	"POST " + logPattern:                     unaudited,
	"POST " + boundsPattern:                  unaudited,
	"POST " + statePattern:                   unaudited,
	"POST " + standbyStatePattern:            unaudited,
	"POST /v1/cluster/groups/{group}/verify": unaudited,
}

// auditRecord is the audit line of a request in progress. The router, the permission checks and readJSON fill it in. A
// handler adds only what the path and the body do not show.
type auditRecord struct {
	audit.Entry

	authorized bool // whether a permission check has passed
	// parts replaces the object and settings of a request that changes several objects. Each part has its own line.
	parts []auditPart
}

type auditPart struct {
	object   string
	settings audit.Settings
}

type auditKey struct{}

// auditOf returns the record of the request that has ctx. If the request is not audited, the record is discarded.
func auditOf(ctx context.Context) *auditRecord {
	if a, ok := ctx.Value(auditKey{}).(*auditRecord); ok {
		return a
	}
	return new(auditRecord)
}

// serveAudited calls h, and writes an audit line unless the request only reads or its route is unaudited.
func (s *Server) serveAudited(h handler, w http.ResponseWriter, r *http.Request) error {
	route := r.Method + " " + r.Pattern
	action := cmp.Or(auditActions[route], route)
	if r.Method == http.MethodGet || r.Method == http.MethodHead || action == unaudited {
		return h(w, r)
	}
	a := &auditRecord{Entry: audit.Entry{Action: action, Object: pathObject(r), Remote: r.RemoteAddr, Protocol: "admin", Result: audit.Unknown}}
	defer s.writeAudit(r.Context(), a) // also after a panic, which the HTTP server survives
	err := h(w, r.WithContext(context.WithValue(r.Context(), auditKey{}, a)))
	if a.Result = audit.OK; err != nil {
		e := toError(err)
		a.Result, a.Code, a.Error = auditResult(e, a.authorized), string(e.Code), e.Message
	}
	return err
}

func (s *Server) writeAudit(ctx context.Context, a *auditRecord) {
	if a.Result == audit.Rejected && s.cfg.OnRejected != nil {
		s.cfg.OnRejected()
	}
	if a.Result == audit.Rejected || len(a.parts) == 0 {
		a.Write(ctx, s.cfg.Log)
		return
	}
	for _, part := range a.parts {
		a.Object, a.Settings = part.object, part.settings
		a.Write(ctx, s.cfg.Log)
	}
}

var wildcard = regexp.MustCompile(`\{(\w+)`)

// pathObject returns the values of the path's wildcards, separated by slashes.
func pathObject(r *http.Request) string {
	var values []string
	for _, match := range wildcard.FindAllStringSubmatch(r.Pattern, -1) {
		values = append(values, r.PathValue(match[1]))
	}
	if values == nil && strings.HasPrefix(r.Pattern, "/v1/cluster") {
		return clusterResource
	}
	return strings.Join(values, "/")
}

func auditResult(e *Error, authorized bool) audit.Result {
	var reason string
	if e.Detail != nil {
		reason = e.Detail.Reason
	}
	switch {
	case !authorized, e.Code == CodeUnauthenticated, e.Code == CodeForbidden, reason == reasonUndecided:
		return audit.Rejected
	case reason == ReasonPending:
		return audit.Pending
	// A request that is safe to repeat reports these codes as retryable even if it may have been applied.
	case e.Retry == RetryOutcomeUnknown, e.Code == CodeShardUnavailable, e.Code == CodeNoLeader:
		return audit.Unknown
	}
	return audit.Failed
}

func (a *auditRecord) setCaller(p Principal) {
	if t, ok := p.(tokenPrincipal); ok {
		a.Subject, a.Tenant = t.principal.Subject, t.principal.Tenant
	} else {
		a.Subject = p.ID()
	}
}

// setSubscription describes the subscription that the caller was permitted to end.
func (a *auditRecord) setSubscription(id uint64, sub *Subscription) {
	a.Object, a.authorized = sub.String(), true
	a.Settings.Add("subscription", id)
	if sub.Node != "" {
		a.Settings.Add("broker", sub.Node)
	}
	a.Settings.Add("subscriber", sub.Principal)
	a.Settings.Add("subscriber_remote", sub.Remote)
}
