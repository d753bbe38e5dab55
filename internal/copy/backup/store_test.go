package backup

import (
	"context"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/copy/adminretry"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/s3server"
)

const mockTarget = "s3://" + s3server.Bucket

func TestArchivedChunks(t *testing.T) {
	bucket := s3server.StartMock(t)
	d, r := withOrders(t, 5, 0), openRepository(t, mockTarget)
	r.create(d)
	bucket.Archive(chunkFolder, false)
	listed, listErr := r.List(t.Context())
	verified, verifyErr := r.Verify(t.Context(), "")
	if err := errors.Join(listErr, verifyErr); err != nil || !strings.Contains(listed[0].Error, "archived") || !strings.Contains(verified[0].Error, "archived") {
		t.Errorf("listed %+v and verified %+v: %v", listed, verified, err)
	}
	if _, err := r.Restore(t.Context(), d, ordersAs("early")); err == nil || !strings.Contains(err.Error(), "storage class") {
		t.Errorf("restore: %v", err)
	}
	if _, err := d.Stream(t.Context(), named("early")); err == nil {
		t.Error("the rejected restore created a stream")
	}

	bucket.Archive(chunkFolder, true)
	r.restore(d, ordersAs("thawed"))
	d.wantEvents("thawed", d.events("orders"))

	bucket.Archive("", false)
	r.create(d)
	bucket.Archive(chunkFolder, false)
	r.create(d)
	r.restore(d, ordersAs("uploaded-again"))
	d.wantEvents("uploaded-again", d.events("orders"))

	bucket.Archive(chunkFolder, false)
	bucket.ForbidOverwrites()
	if c, err := r.Create(t.Context(), d, CreateOptions{}); err == nil || !strings.Contains(err.Error(), "forbids overwrites") {
		t.Errorf("created %+v from chunks that cannot be replaced: %v", c, err)
	}
}

func TestFullBackupToBucketThatForbidsOverwrites(t *testing.T) {
	s3server.StartMock(t).ForbidOverwrites()
	d, r := withOrders(t, 5, 0), openRepository(t, mockTarget)
	r.create(d)
	_, err := r.Create(t.Context(), d, CreateOptions{Full: true})
	if err != nil || r.verified() != 2 {
		t.Error(err)
	}
}

// slowBroker has one empty stream, whose log takes a while to read. It is ready from a given time.
type slowBroker struct {
	Broker
	ready time.Time
	delay time.Duration
}

func (b slowBroker) Readiness(context.Context) (admin.Readiness, error) {
	return admin.Readiness{Checks: []admin.Check{{Name: "serving", Ready: !time.Now().Before(b.ready), Message: "joining"}}}, nil
}

func (slowBroker) Entries(context.Context) ([]admin.Stream, error) {
	return []admin.Stream{{Spec: admin.StreamSpec{Name: named("orders"), Durability: "Durable", Shards: 1}, Incarnation: "1"}}, nil
}

func (b slowBroker) ReadLog(context.Context, admin.ShardRef, uint64) (admin.LogPage, error) {
	time.Sleep(b.delay)
	return admin.LogPage{}, nil
}

func (slowBroker) ReadState(context.Context, admin.ShardRef, string) (admin.StatePage, error) {
	return admin.StatePage{}, nil
}

func (slowBroker) Revocations(context.Context, admin.RevocationQuery) (admin.RevocationList, error) {
	return admin.RevocationList{}, nil
}

func TestBackupOutlastsTransientFailures(t *testing.T) {
	unavailable := &s3server.Fault{Status: http.StatusServiceUnavailable, Code: "ServiceUnavailable", Message: "maintenance"}
	rejected := &s3server.Fault{Status: http.StatusBadRequest, Code: "InvalidRequest", Message: "key service unreachable"}
	for name, c := range map[string]struct {
		fault           *s3server.Fault
		from, to        time.Duration
		notReady, delay time.Duration
		writeOnce       bool
		wantErr         string
	}{
		"short outage":         {fault: unavailable, to: 12 * time.Second},
		"long outage":          {fault: unavailable, to: time.Hour, wantErr: "maintenance"},
		"one failed renewal":   {fault: rejected, from: 50 * time.Second, to: 70 * time.Second, delay: 11 * time.Minute},
		"no renewal succeeds":  {fault: rejected, from: 50 * time.Second, to: time.Hour, delay: 11 * time.Minute, wantErr: "key service unreachable"},
		"overwrites forbidden": {writeOnce: true, delay: 11 * time.Minute},
		"broker is joining":    {notReady: 30 * time.Second},
		"broker never joins":   {notReady: time.Hour, wantErr: "joining"},
	} {
		t.Run(name, func(t *testing.T) {
			bucket := s3server.StartMock(t)
			if c.writeOnce {
				bucket.ForbidOverwrites()
			}
			synctest.Test(t, func(t *testing.T) {
				start, r := time.Now(), openRepository(t, mockTarget)
				bucket.Fail(func(req *http.Request) *s3server.Fault {
					if at := s3server.RequestTime(req).Sub(start); at >= c.from && at < c.to {
						return c.fault
					}
					return nil
				})
				_, err := r.Create(t.Context(), slowBroker{ready: start.Add(c.notReady), delay: c.delay}, CreateOptions{})
				if c.wantErr != "" {
					if err == nil || !strings.Contains(err.Error(), c.wantErr) {
						t.Errorf("got %v, want the cause %q", err, c.wantErr)
					}
					return
				}
				testkit.Must(t, err)
				if p, err := r.Prune(t.Context(), PruneOptions{Keep: 1}); err != nil || len(p.Kept) != 1 || p.Deferred {
					t.Errorf("pruned %+v after the backup: %v", p, err)
				}
			})
		})
	}
}

func TestLongBackupStillDefersPrune(t *testing.T) {
	s3server.StartMock(t).ForbidOverwrites()
	synctest.Test(t, func(t *testing.T) {
		r := openRepository(t, mockTarget)
		r.create(slowBroker{})
		done := make(chan error)
		go func() {
			_, err := r.Create(t.Context(), slowBroker{delay: 3 * leaseExpiry}, CreateOptions{})
			done <- err
		}()
		time.Sleep(2 * leaseExpiry)
		p, err := r.Prune(t.Context(), PruneOptions{Keep: 1})
		if err := errors.Join(err, <-done); err != nil || !p.Deferred {
			t.Errorf("pruned %+v: %v", p, err)
		}
	})
}

// unreachableBroker fails with err until it is ready.
type unreachableBroker struct {
	slowBroker
	err error
}

func (b unreachableBroker) Readiness(ctx context.Context) (admin.Readiness, error) {
	if time.Now().Before(b.ready) {
		return admin.Readiness{}, &url.Error{Op: "Get", URL: "/readyz", Err: b.err}
	}
	return b.slowBroker.Readiness(ctx)
}

func TestBackupWaitsForItsFirstResponse(t *testing.T) {
	refused := &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	for name, c := range map[string]struct {
		err        error
		down, want time.Duration
	}{
		"refused":            {refused, time.Minute, time.Minute},
		"no DNS record":      {&net.OpError{Op: "dial", Err: &net.DNSError{IsNotFound: true}}, time.Minute, time.Minute},
		"closed":             {io.EOF, time.Minute, time.Minute},
		"timeout":            {context.DeadlineExceeded, time.Minute, time.Minute},
		"never returns":      {refused, time.Hour, adminretry.Timeout},
		"wrong scheme":       {http.ErrSchemeMismatch, time.Hour, 0},
		"untrusted broker":   {x509.UnknownAuthorityError{}, time.Hour, 0},
		"rejected handshake": {&net.OpError{Op: "remote error", Err: errors.New("tls: certificate required")}, time.Hour, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start, r := time.Now(), openRepository(t, t.TempDir())
				_, err := r.Create(t.Context(), unreachableBroker{slowBroker{ready: start.Add(c.down)}, c.err}, CreateOptions{})
				var wantErr error
				if c.want < c.down {
					wantErr = c.err
				}
				if got := time.Since(start).Round(10 * time.Second); got != c.want || !errors.Is(err, wantErr) {
					t.Errorf("create: got %v after %v, want %v after %v", err, got, wantErr, c.want)
				}
			})
		})
	}
}
