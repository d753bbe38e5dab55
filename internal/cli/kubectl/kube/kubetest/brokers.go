package kubetest

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"

	"felix.dev/felix/broker/admin"
)

// Brokers fakes the brokers of the FelixBroker "felix" in namespace "shop". One fake broker responds for all pods.
type Brokers struct {
	Certificates *Certificates

	admin, health *httptest.Server

	mu                      sync.Mutex // guards the fields below
	cluster                 *admin.ClusterStatus
	rebalance               admin.Rebalance
	streams                 []admin.Stream
	groups                  admin.ConsumerGroupList
	subscriptions           []admin.Subscription
	revocation              *admin.RevocationResult // nil if the brokers predate revocation
	signOut                 admin.SignOutResult
	metrics                 []string
	calls                   []string
	requestIDs              []string
	failNextChange          bool
	accounts                []string // ServiceAccounts whose tokens are accepted
	clientAddr, clientToken string
	unreachable             bool
	hungPods                []string // pods that never respond
	refusingPods            []string // pods that refuse connections
	keepDraining            bool     // whether drains stay in progress forever
}

func newBrokers() (*Brokers, error) {
	certificates, err := newCertificates("shop", "felix")
	if err != nil {
		return nil, err
	}
	b := &Brokers{Certificates: certificates}
	b.admin = httptest.NewUnstartedServer(http.HandlerFunc(b.serveAdmin))
	b.admin.TLS = &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{certificates.server}, ClientAuth: tls.VerifyClientCertIfGiven, ClientCAs: certificates.roots,
	}
	b.admin.StartTLS()
	b.health = httptest.NewServer(http.HandlerFunc(b.serveMetrics))
	return b, nil
}

func (b *Brokers) close() {
	b.admin.CloseClientConnections()
	b.admin.Close()
	b.health.CloseClientConnections()
	b.health.Close()
}

// addr returns the local address that serves a pod's port, or "" if the connection must be refused.
func (b *Brokers) addr(pod, port string) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.unreachable, slices.Contains(b.refusingPods, pod):
		return ""
	case port == "5000":
		return b.clientAddr
	case port == "5001":
		return b.admin.Listener.Addr().String()
	case port == "8080":
		return b.health.Listener.Addr().String()
	}
	return ""
}

// ServeClients forwards the client port to addr, and makes the API server issue the given token to every
// ServiceAccount.
func (b *Brokers) ServeClients(addr, token string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.clientAddr, b.clientToken = addr, token
}

func (b *Brokers) tokenOf(account string) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.clientToken != "" {
		return b.clientToken
	}
	return "token-of-" + account
}

// Set sets the cluster status, streams and subscriptions that the brokers report.
func (b *Brokers) Set(c *admin.ClusterStatus, streams []admin.Stream, subscriptions []admin.Subscription) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.cluster, b.streams, b.subscriptions = c, streams, subscriptions
}

// SetMetrics sets the responses to successive metrics requests. The last one is repeated.
func (b *Brokers) SetMetrics(texts ...string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.metrics = texts
}

// SetUnreachable sets whether all pods refuse connections.
func (b *Brokers) SetUnreachable(unreachable bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.unreachable = unreachable
}

// KeepDraining prevents drains from finishing.
func (b *Brokers) KeepDraining() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.keepDraining = true
}

// Hang simulates pods on dead nodes, which accept connections but never respond.
func (b *Brokers) Hang(pods ...string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.hungPods = pods
}

// Refuse sets the pods that refuse connections.
func (b *Brokers) Refuse(pods ...string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.refusingPods = pods
}

func (b *Brokers) isHung(pod string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Contains(b.hungPods, pod)
}

// Allow adds ServiceAccounts whose tokens the brokers accept.
func (b *Brokers) Allow(accounts ...string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.accounts = append(b.accounts, accounts...)
}

// Calls returns the mutating requests received so far, each as "METHOD URI BODY" without the request ID.
func (b *Brokers) Calls() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.calls)
}

// RequestIDs returns the request ID of each of the Calls.
func (b *Brokers) RequestIDs() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.requestIDs)
}

// FailNextChange makes the next mutating request fail with an unknown outcome.
func (b *Brokers) FailNextChange() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.failNextChange = true
}

func (b *Brokers) recordCall(r *http.Request) error {
	var fields map[string]any
	if err := json.NewDecoder(r.Body).Decode(&fields); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	id, _ := fields["request_id"].(string)
	delete(fields, "request_id")
	body, err := json.Marshal(fields)
	b.calls, b.requestIDs = append(b.calls, r.Method+" "+r.URL.RequestURI()+" "+string(body)), append(b.requestIDs, id)
	return err
}

func (b *Brokers) serveMetrics(w http.ResponseWriter, _ *http.Request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.metrics) == 0 {
		return
	}
	_, _ = io.WriteString(w, b.metrics[0]) // fails only if the client has disconnected
	if len(b.metrics) > 1 {
		b.metrics = b.metrics[1:]
	}
}

func (b *Brokers) serveAdmin(w http.ResponseWriter, r *http.Request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(r.TLS.PeerCertificates) == 0 {
		account, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer token-of-")
		if !ok || !slices.Contains(b.accounts, account) {
			w.WriteHeader(http.StatusForbidden)
			_ = json.NewEncoder(w).Encode(&admin.Error{
				Code: admin.CodeForbidden, Retry: admin.RetryFatal, Message: "this needs in Kubernetes the verb get or manage on the FelixBroker",
			})
			return
		}
	}
	if strings.HasPrefix(r.URL.Path, "/v1/revocations") {
		b.serveRevocations(w, r)
		return
	}
	if r.Method != http.MethodGet {
		if err := b.recordCall(r); err != nil || b.failNextChange {
			b.failNextChange = false
			writeJSON(w, http.StatusServiceUnavailable, &admin.Error{Code: admin.CodeNoLeader, Retry: admin.RetryOutcomeUnknown})
			return
		}
		b.completeDrain(r.URL.Path)
		if r.URL.Path == "/v1/cluster/finalize" {
			b.cluster.Format.Finalized = b.cluster.Format.Supported
			writeJSON(w, http.StatusOK, b.cluster.Format)
			return
		}
		w.WriteHeader(http.StatusNoContent)
		return
	}
	switch r.URL.Path {
	case "/v1/cluster":
		writeJSON(w, http.StatusOK, b.cluster)
	case "/v1/cluster/rebalance":
		writeJSON(w, http.StatusOK, b.rebalance)
	case "/v1/consumer-groups":
		writeJSON(w, http.StatusOK, b.groups)
	case "/v1/caches":
		writeJSON(w, http.StatusOK, admin.CacheList{})
	case "/v1/streams":
		writeJSON(w, http.StatusOK, admin.StreamList{Streams: b.streams})
	case "/v1/subscriptions":
		writeJSON(w, http.StatusOK, admin.SubscriptionList{Subscriptions: b.subscriptions, Total: len(b.subscriptions)})
	default:
		w.WriteHeader(http.StatusNotFound)
	}
}

// SetRevocation sets the result of every revocation and lift. Its entry is also the only one that the brokers list.
func (b *Brokers) SetRevocation(r admin.RevocationResult) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.revocation = &r
}

// SetSignOut is like SetRevocation for sign-outs, which also need a call of SetRevocation.
func (b *Brokers) SetSignOut(r admin.SignOutResult) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.signOut = r
}

func (b *Brokers) serveRevocations(w http.ResponseWriter, r *http.Request) {
	isSignOut := strings.HasSuffix(r.URL.Path, "/sign-outs")
	switch {
	case b.revocation == nil:
		writeJSON(w, http.StatusNotFound, &admin.Error{Code: admin.CodeNotFound, Retry: admin.RetryFatal, Detail: &admin.Detail{Reason: "unknown_path"}})
	case r.Method == http.MethodGet && isSignOut:
		writeJSON(w, http.StatusOK, admin.SignOutList{SignOuts: []admin.SignOut{b.signOut.SignOut}})
	case r.Method == http.MethodGet:
		writeJSON(w, http.StatusOK, admin.RevocationList{Revocations: []admin.Revocation{b.revocation.Revocation}})
	case b.recordCall(r) != nil:
		w.WriteHeader(http.StatusBadRequest)
	case isSignOut:
		writeJSON(w, http.StatusOK, b.signOut)
	default:
		writeJSON(w, http.StatusOK, b.revocation)
	}
}

// SetRebalance sets the rebalance plan that the brokers report.
func (b *Brokers) SetRebalance(r admin.Rebalance) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.rebalance = r
}

// SetGroups sets the consumer groups that the brokers list.
func (b *Brokers) SetGroups(groups admin.ConsumerGroupList) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.groups = groups
}

// completeDrain finishes a drain immediately if the URL path requests one, unless KeepDraining was called.
func (b *Brokers) completeDrain(path string) {
	node, ok := strings.CutSuffix(strings.TrimPrefix(path, "/v1/cluster/brokers/"), "/drain")
	if !ok || b.cluster == nil || b.keepDraining {
		return
	}
	for i := range b.cluster.Brokers {
		if m := &b.cluster.Brokers[i]; m.Node == node {
			m.Draining, m.Leads, m.Replicas, m.Shards, m.Voter = true, 0, 0, 0, false
		}
	}
}
