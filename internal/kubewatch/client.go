package kubewatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"path"
	"time"

	"k8s.io/client-go/rest"
)

// silenceTimeout is how long a watch may wait for data.
const silenceTimeout = 90 * time.Second

var errSilent = errors.New("the API server did not respond to a watch within " + silenceTimeout.String())

// NewClient returns the HTTP client for an informer cache.
func NewClient(cluster *rest.Config, log *slog.Logger) (*http.Client, error) {
	cluster = rest.CopyConfig(cluster)
	cluster.UserAgent = cmp.Or(cluster.UserAgent, rest.DefaultKubernetesUserAgent())
	shared, err := rest.TransportFor(cluster)
	if err != nil {
		return nil, fmt.Errorf("create the transport to the API server: %w", err)
	}
	http1 := rest.CopyConfig(cluster)
	http1.NextProtos = []string{"http/1.1"}
	dedicated, err := rest.TransportFor(http1)
	if err != nil {
		return nil, fmt.Errorf("create the transport for watches: %w", err)
	}
	return &http.Client{Transport: router{shared: shared, dedicated: dedicated, log: log}, Timeout: cluster.Timeout}, nil
}

type router struct {
	shared, dedicated http.RoundTripper
	log               *slog.Logger
}

// RoundTrip implements http.RoundTripper.
func (t router) RoundTrip(r *http.Request) (*http.Response, error) {
	resource := path.Base(r.URL.Path)
	isNumerous := resource == "felixstreams" || resource == "felixcaches"
	if !isNumerous || !r.URL.Query().Has("watch") {
		return t.shared.RoundTrip(r)
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	silence := time.AfterFunc(silenceTimeout, func() {
		t.log.Info("restarting a watch that received no event or bookmark", "resource", resource, "after", silenceTimeout)
		cancel(errSilent)
	})
	response, err := t.dedicated.RoundTrip(r.WithContext(ctx))
	silence.Stop()
	if err != nil {
		cancel(nil)
		return nil, err
	}
	response.Body = &watchBody{body: response.Body, ctx: ctx, cancel: cancel, silence: silence}
	return response, nil
}

// watchBody is the response to a watch. It ends when a read has waited for silenceTimeout.
type watchBody struct {
	body    io.ReadCloser
	ctx     context.Context // of the request
	cancel  context.CancelCauseFunc
	silence *time.Timer // cancels ctx; runs only during a read
}

// Read implements io.Reader.
func (b *watchBody) Read(p []byte) (int, error) {
	b.silence.Reset(silenceTimeout)
	n, err := b.body.Read(p)
	b.silence.Stop()
	if err != nil && errors.Is(context.Cause(b.ctx), errSilent) {
		return n, io.EOF // after any other error, client-go would list every object again
	}
	return n, err
}

// Close implements io.Closer.
func (b *watchBody) Close() error {
	defer b.cancel(nil)
	return b.body.Close()
}
