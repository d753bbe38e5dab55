package client

import (
	"context"
	"errors"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client/internal/backoff"
	"felix.dev/felix/client/internal/tokencache"
)

// DefaultResumeTimeout is the default value of SubscribeConfig.ResumeTimeout.
const DefaultResumeTimeout = 30 * time.Second

// SubscribeConfig configures a Subscription. The zero value reads new records from shard 0 and resumes
// automatically after an interruption. All callbacks are optional.
type SubscribeConfig struct {
	// Start is the start position. Defaults to Latest.
	Start Start
	// Shard is the index of the shard to read.
	Shard uint32
	// Metadata requests each record's time, publisher, key and headers in Event.Metadata. The fields are empty if the
	// broker is too old to send them.
	Metadata bool
	// NoReconnect disables retries and automatic resumption. After an interruption, Next returns a *LaggedError or a
	// *LostError.
	NoReconnect bool
	// ResumeTimeout is how long Next tries to resume before it returns a *LostError. Defaults to 30s.
	ResumeTimeout time.Duration
	// SkipLost resumes at the oldest retained record if retention has removed the resume position. Event.Gap reports
	// the number of records missed. If SkipLost is false, Next returns a *CursorError.
	SkipLost bool

	// OnLagged is called when the broker disconnects the subscriber for being too slow. The subscription then resumes
	// at position, unless NoReconnect is set.
	OnLagged func(resumeFrom, position uint64)
	// OnLost is called with the cause of any other interruption, such as a lost connection or a leader change.
	OnLost func(err error)
	// OnResumed is called when the subscription has resumed after an interruption.
	OnResumed func(r Resumed)
	// OnGap is called when the subscriber has missed the records at offsets [from, to). See Event.Gap.
	OnGap func(from, to uint64)

	cacheFilter wire.CacheFilter
}

// Resumed describes a subscription's recovery from an interruption.
type Resumed struct {
	// Position is the offset at which the subscription resumed.
	Position uint64
	// Down is the duration of the interruption.
	Down time.Duration
	// Attempts is the number of attempts to resume since the last delivered record.
	Attempts int
	// Broker is the address of the broker that now serves the subscription.
	Broker string
}

// Subscribe opens a subscription to one shard of a stream. It returns a *CursorError if cfg.Start is out of range
// and an *Error if the broker rejects the request. Transient errors are retried for up to Config.RequestTimeout.
// Subscribe does not retry if the stream does not exist or no broker is reachable.
func (c *Client) Subscribe(ctx context.Context, s Stream, cfg SubscribeConfig) (*Subscription, error) {
	if err := s.validate(); err != nil {
		return nil, err
	}
	setDefault(&cfg.ResumeTimeout, DefaultResumeTimeout)
	t := target{stream: s, shard: cfg.Shard, cacheFilter: cfg.cacheFilter, metadata: cfg.Metadata}
	a, err := c.attachPatiently(ctx, t, cfg)
	if err != nil {
		return nil, err
	}
	shut, shutDown := context.WithCancel(context.Background())
	sub := &Subscription{
		client: c, target: t, cfg: cfg, start: a.start, live: a.live, offs: a.hasOffsets,
		attached: a, in: a, shut: shut, shutDown: shutDown, retry: backoff.New(),
		dec: decoder{id: a.id, want: a.start, known: a.hasOffsets, metadata: cfg.Metadata},
	}
	if cfg.Start.kind == startAt && a.hasOffsets {
		// Offsets between what was asked for and what is delivered first are explained by the first batch, or lost.
		sub.dec.want = cfg.Start.offset
	}
	sub.position.Store(sub.dec.want)
	if !c.adopt(sub) {
		return nil, errors.Join(ErrClosed, sub.Close())
	}
	sub.seekLeader(a)
	return sub, nil
}

// attachPatiently is the first attach of a subscription. It follows the cluster through a change of leaders, within the time
// of a request.
func (c *Client) attachPatiently(ctx context.Context, t target, cfg SubscribeConfig) (*attachment, error) {
	r := backoff.New()
	begin := time.Now()
	addr := ""
	for {
		a, asked, err := c.attach(ctx, t, cfg.Start, addr)
		if err == nil {
			return a, nil
		}
		e, refused := errors.AsType[*Error](err)
		switch {
		case cfg.NoReconnect || !retryable(err) || ctx.Err() != nil || time.Since(begin) > c.cfg.RequestTimeout:
			return nil, err
		case isA[*ConnectError](err) && asked == "": // all addresses have been tried
			return nil, err
		case refused && e.Reason == "upstream_forbidden": // lasts until an administrator grants the relay access
			return nil, err
		case refused && e.Code == wire.CodeNotFound: // more likely a wrong name than a new one
			return nil, err
		}
		addr = c.instead(asked, err)
		if waitErr := r.Wait(ctx, askedWait(err)); waitErr != nil {
			return nil, waitErr
		}
	}
}

// retryable says whether the same subscribe may succeed later.
func retryable(err error) bool {
	if isA[*ConnectError](err) {
		return true
	}
	if isA[*ProtocolError](err) || isA[*UnsupportedError](err) || isA[*CursorError](err) || isA[*tokencache.SourceError](err) {
		return false
	}
	if e, ok := errors.AsType[*Error](err); ok {
		// A subscribe changes nothing, so an unknown outcome is as good as none.
		return e.Retry != wire.RetryFatal
	}
	return !errors.Is(err, ErrClosed)
}
