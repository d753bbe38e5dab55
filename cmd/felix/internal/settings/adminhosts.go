package settings

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// adminURLs parses a comma-separated list of admin addresses.
func adminURLs(value string) ([]string, error) {
	var urls []string
	for addr := range strings.SplitSeq(value, ",") {
		if addr = strings.TrimSpace(addr); addr == "" {
			continue
		}
		if !strings.Contains(addr, "://") {
			addr = "http://" + addr
		}
		if _, err := url.Parse(addr); err != nil {
			return nil, err
		}
		urls = append(urls, strings.TrimSuffix(addr, "/"))
	}
	if len(urls) == 0 {
		return nil, errors.New("address list is empty")
	}
	return urls, nil
}

// attemptTimeout limits the wait for one broker's response to a GET request if other brokers remain to be
// tried. A broker needs up to two seconds to collect the status of its peers.
const attemptTimeout = 4 * time.Second

// errNoResponse reports that a broker did not respond within attemptTimeout, as when its process is stopped or hangs.
var errSilent = errors.New("no response")

// failoverTransport sends each request to the first reachable broker, since any broker can serve the cluster's admin
// API. Once sent, only GET requests are retried. A readiness request selects the first broker that is ready.
type anyBroker struct {
	*http.Transport

	brokers        []*url.URL
	attemptTimeout time.Duration
	// preferred is the index of the broker that responded last, which is tried first.
	good atomic.Int64
}

func newAnyBroker(t *http.Transport, urls []string) (*anyBroker, error) {
	a := &anyBroker{Transport: t, attemptTimeout: attemptTimeout}
	for _, u := range urls {
		parsed, err := url.Parse(u)
		if err != nil {
			return nil, err
		}
		a.brokers = append(a.brokers, parsed)
	}
	return a, nil
}

// RoundTrip implements http.RoundTripper.
func (a *anyBroker) RoundTrip(r *http.Request) (*http.Response, error) {
	first := int(a.good.Load())
	var errs []error
	var notReady *http.Response // returned if no broker is ready
	for n := range a.brokers {
		i := (first + n) % len(a.brokers)
		try := r.Clone(r.Context())
		try.URL.Scheme, try.URL.Host, try.Host = a.brokers[i].Scheme, a.brokers[i].Host, a.brokers[i].Host
		if n > 0 && r.GetBody != nil {
			var err error
			if try.Body, err = r.GetBody(); err != nil {
				return nil, err
			}
		}
		answer, err := a.try(try, n < len(a.brokers)-1)
		if err == nil && answer.StatusCode == http.StatusServiceUnavailable && strings.HasSuffix(r.URL.Path, "/readyz") {
			if err = buffer(answer); err == nil {
				notReady = cmp.Or(notReady, answer)
				continue
			}
		}
		if err == nil {
			a.good.Store(int64(i))
			return answer, nil
		}
		errs = append(errs, err)
		if !unreached(err) && !errors.Is(err, errSilent) || r.Context().Err() != nil || r.Body != nil && r.GetBody == nil {
			break
		}
	}
	if notReady != nil {
		return notReady, nil
	}
	slices.Reverse(errs) // the last error is the most relevant, so errors.As must find it first
	return nil, errors.Join(errs...)
}

// buffer reads a small response into memory and releases its connection.
func buffer(r *http.Response) error {
	defer r.Body.Close()
	body, err := io.ReadAll(io.LimitReader(r.Body, 1<<20))
	r.Body = io.NopCloser(bytes.NewReader(body))
	return err
}

// attempt sends r to one broker. If other brokers remain, a GET request is limited to attemptTimeout.
func (a *anyBroker) try(r *http.Request, others bool) (*http.Response, error) {
	if r.Method != http.MethodGet || !others {
		return a.Transport.RoundTrip(r)
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	timer := time.AfterFunc(a.attemptTimeout, func() { cancel(errSilent) })
	answer, err := a.Transport.RoundTrip(r.WithContext(ctx))
	if timer.Stop(); err != nil {
		if errors.Is(context.Cause(ctx), errSilent) {
			err = fmt.Errorf("%s: %w within %v", r.URL.Host, errSilent, a.attemptTimeout)
		}
		cancel(nil)
		return nil, err
	}
	answer.Body = &endingBody{answer.Body, func() { cancel(nil) }}
	return answer, nil
}

// cancelOnCloseBody is a response body that cancels its request's context when it is closed.
type endingBody struct {
	io.ReadCloser

	end func()
}

func (b *endingBody) Close() error {
	defer b.end()
	return b.ReadCloser.Close()
}

// isDialError reports whether err occurred while connecting, so that the request was not sent.
func unreached(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial"
}
