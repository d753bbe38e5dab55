package kafka

import (
	"log/slog"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/internal/base/ttlcache"
	"felix.dev/felix/broker/internal/service"
)

const (
	// rejectionInterval is how long repetitions of a logged rejection are omitted.
	rejectionInterval = time.Minute
	// maxRejections limits the entries of recentRejections.
	maxRejections = 1024
	// maxLoggedBytes limits a logged value that a client chooses.
	maxLoggedBytes = 256
)

// rejection identifies the rejections that count as repetitions. It has no port, because many clients reconnect to retry.
type rejection struct {
	request       kmsg.Key
	code          int16
	host, subject string
}

// recentRejections keeps a retrying client from using up the lines that the broker's logger allows for each message.
type recentRejections struct {
	mu     sync.Mutex
	logged *ttlcache.Cache[rejection, struct{}]
}

// add reports whether r is new, or was last logged at least rejectionInterval ago.
func (rs *recentRejections) add(r rejection, now time.Time) bool {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.logged == nil {
		rs.logged = ttlcache.New[rejection, struct{}](maxRejections)
	}
	_, repeated := rs.logged.Get(r, now)
	if !repeated {
		rs.logged.Put(r, struct{}{}, now.Add(rejectionInterval))
	}
	return !repeated
}

// logRejection logs an error whose message the response cannot carry or clients do not show. The subject attributes name
// the topic or group. It may be called from any goroutine.
func (c *conn) logRejection(request kmsg.Key, e *codedError, subject ...slog.Attr) {
	if e.upstreamDenial { // the relay that lacks the permission logs it
		return
	}
	r := rejection{request: request, code: e.code.Code}
	r.host, _, _ = net.SplitHostPort(c.client.Remote)
	attrs := []slog.Attr{slog.String("tenant", c.tenant), slog.String("namespace", c.namespace)}
	values := []string{c.tenant, c.namespace}
	for _, a := range subject {
		value := service.Truncate(a.Value.String(), maxLoggedBytes)
		attrs, values = append(attrs, slog.String(a.Key, value)), append(values, value)
	}
	if r.subject = strings.Join(values, "/"); c.srv.rejections.add(r, time.Now()) {
		attrs = append(attrs, slog.String("remote", c.client.Remote), slog.String("code", e.code.Message), slog.String("error", e.message))
		c.svc.Log.LogAttrs(c.ctx, slog.LevelWarn, "rejected a Kafka "+request.Name()+" request", attrs...)
	}
}
