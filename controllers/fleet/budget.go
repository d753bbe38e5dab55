package fleet

import (
	"context"
	"errors"
	"io"
	"net/http"
	"reflect"
	"sync/atomic"

	"felix.dev/felix/broker/admin"
)

// A response's cost is an estimate of its memory use in bytes. Each raw byte counts twice, because decoding keeps two
// copies. Decoded values add to that: an entry of the top-level list (a stream, broker or group) costs entryCost, and a
// nested object costs the smaller objectCost.
const (
	byteCost   = 2
	valueCost  = 16 // charged for each comma, because another value follows it
	objectCost = 64
)

var entryCost = int64(max(reflect.TypeFor[admin.Stream]().Size(), reflect.TypeFor[admin.ClusterBroker]().Size()))

const (
	// A response that costs more than maxResponseCost fails with errResponseTooLarge. A list of 10,000 streams with
	// three shards each costs 20 MiB.
	maxResponseCost = 48 << 20
	// unsharedResponseCost is the cost that a response may incur without using sharedResponseBudget. It is enough for
	// the status of about ten brokers.
	unsharedResponseCost = 256 << 10
	// sharedResponseBudget limits the total cost of all responses that are being read at once. Only the cost above each
	// response's unsharedResponseCost counts. A response that would exceed the budget fails with errBudgetExhausted.
	sharedResponseBudget = 96 << 20
)

var (
	errResponseTooLarge = errors.New("fleet: admin API response exceeds the size limit")
	errBudgetExhausted  = errors.New("fleet: concurrent admin API responses have exhausted the memory budget")
)

// responseBudget tracks the memory cost of one attempt, which is a call to a single pod.
type responseBudget struct {
	freeBytes *atomic.Int64 // remaining shared budget
	cost      int64
	reserved  int64 // the part of cost that was taken from freeBytes
}

type budgetKey struct{}

// charge adds cost to the total. It fails if the total exceeds maxResponseCost or the shared budget is exhausted.
func (m *responseBudget) charge(cost int64) error {
	if m.cost += cost; m.cost > maxResponseCost {
		return errResponseTooLarge
	}
	more := m.cost - unsharedResponseCost - m.reserved
	if more <= 0 {
		return nil
	}
	if m.freeBytes.Add(-more) < 0 {
		m.freeBytes.Add(more)
		return errBudgetExhausted
	}
	m.reserved += more
	return nil
}

func (m *responseBudget) release() { m.freeBytes.Add(m.reserved) }

// countingTransport charges response bodies to the budget in the request's context.
type countingTransport struct{ http.RoundTripper }

func (t countingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := t.RoundTripper.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if m, ok := r.Context().Value(budgetKey{}).(*responseBudget); ok {
		resp.Body = &countingBody{ReadCloser: resp.Body, budget: m}
	}
	return resp, nil
}

// CloseIdleConnections lets http.Client close the idle connections of the wrapped transport.
func (t countingTransport) CloseIdleConnections() {
	if c, ok := t.RoundTripper.(interface{ CloseIdleConnections() }); ok {
		c.CloseIdleConnections()
	}
}

type countingBody struct {
	io.ReadCloser
	budget            *responseBudget
	depth             int
	inString, escaped bool
}

// Read charges the bytes that it reads to the budget, and fails if that exceeds a limit.
func (b *countingBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if limitErr := b.budget.charge(b.costOf(p[:n])); limitErr != nil {
		return 0, limitErr
	}
	return n, err
}

// costOf returns the cost of the next bytes of JSON. Invalid JSON costs at least its length.
func (b *countingBody) costOf(p []byte) int64 {
	cost := byteCost * int64(len(p))
	for _, c := range p {
		switch {
		case b.escaped:
			b.escaped = false
		case b.inString:
			b.inString, b.escaped = c != '"', c == '\\'
		case c == '"':
			b.inString = true
		case c == ',':
			cost += valueCost
		case c == '{' && b.depth == 2: // an entry of the top-level list
			cost += entryCost
			b.depth++
		case c == '{':
			cost += objectCost
			b.depth++
		case c == '[':
			b.depth++
		case c == '}', c == ']':
			b.depth--
		}
	}
	return cost
}

// withResponseBudget returns a context whose responses are charged to the shared budget freeBytes, and a function that
// returns the charged bytes to that budget.
func withResponseBudget(ctx context.Context, freeBytes *atomic.Int64) (context.Context, func()) {
	m := &responseBudget{freeBytes: freeBytes}
	return context.WithValue(ctx, budgetKey{}, m), m.release
}
