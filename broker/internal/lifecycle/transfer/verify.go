package transfer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/backend/local"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/peer"
	"felix.dev/felix/broker/route"
	"felix.dev/felix/internal/base/sleep"
)

// refusal is an owner's response that its shard cannot replace this broker's copy.
type refusal struct{ verifyResponse }

func (r *refusal) Error() string { return r.Refusal }

func (s *Service) onVerify(_ context.Context, c *call) (any, error) {
	next, err := s.Local.Verify(c.shard, c.Extent, c.From, maxPageBytes)
	if err != nil {
		return verifyResponse{Refusal: err.Error(), Behind: errors.Is(err, local.ErrBehind)}, nil
	}
	return verifyResponse{Next: next}, nil
}

// verify returns nil if the owner serves an intact shard that contains the extent. The owner reads those records, at
// most at the configured rate of moves. Meanwhile verify calls keepAlive, unless it is nil, at least every statusInterval.
func (s *Service) verify(ctx context.Context, key route.Key, owner string, epoch uint64, extent datadir.Extent, keepAlive func(context.Context) error) error {
	req := pageRequest{Incarnation: key.Incarnation, Shard: key.Shard, OwnerEpoch: epoch, State: true, Extent: extent}
	pace := throttle{bytesPerSecond: s.throttle.bytesPerSecond}
	for {
		var response verifyResponse
		callCtx, cancel := context.WithTimeout(ctx, backend.OperationTimeout)
		err := s.Peers.Call(callCtx, owner, methodVerify, req, &response)
		cancel()
		switch {
		case err != nil:
			return err
		case response.Refusal != "":
			return &refusal{response}
		case response.Next >= extent.End:
			return nil
		case response.Next <= req.From:
			return fmt.Errorf("the owner verified no record at offset %d", req.From)
		}
		req.From = response.Next
		if err := waitUntil(ctx, pace.charge(time.Now(), maxPageBytes), keepAlive); err != nil {
			return err
		}
	}
}

// waitUntil waits for a time. It calls keepAlive, unless it is nil, after every statusInterval and at the end.
func waitUntil(ctx context.Context, at time.Time, keepAlive func(context.Context) error) error {
	for {
		if err := sleep.For(ctx, min(time.Until(at), statusInterval)); err != nil {
			return err
		}
		if keepAlive != nil {
			if err := keepAlive(ctx); err != nil {
				return err
			}
		}
		if !time.Now().Before(at) {
			return nil
		}
	}
}

// confirmReplaceable returns nil if a move may overwrite or delete this broker's copy, which has the given extent.
func (c *copier) confirmReplaceable(ctx context.Context, extent datadir.Extent) error {
	err := c.verify(ctx, c.key, c.src.move.From, c.src.move.Epoch, extent, c.src.keepAlive)
	if isUnknownMethod(err) {
		err = c.verifyByReading(ctx, extent)
	}
	if _, refused := errors.AsType[*refusal](err); refused {
		return fmt.Errorf("this broker's copy may be the only intact one: %w; move the shard to another broker, "+
			"or save the copy with 'felix export' and remove its directory", err)
	}
	return err
}

// verifyByReading replaces verify for an owner of an earlier release, which cannot check its own shard. It compares the
// extent's last record, and then fetches the owner's records up to there, which fails if they are corrupt. It does not
// compare the revision of the state.
func (c *copier) verifyByReading(ctx context.Context, extent datadir.Extent) error {
	if extent.End == 0 {
		return nil
	}
	behind := func(format string, args ...any) error {
		return &refusal{verifyResponse{Refusal: local.ErrBehind.Error() + ": " + fmt.Sprintf(format, args...), Behind: true}}
	}
	c.Env.Memory.Charge(memory.Replication, maxPageBytes)
	defer c.Env.Memory.Release(memory.Replication, maxPageBytes)
	switch last, err := c.src.read(ctx, extent.End-1, 1); {
	case err != nil:
		return err
	case last.Next < extent.End:
		return behind("its log ends at offset %d instead of %d", last.Next, extent.End)
	case last.Oldest >= extent.End:
		return nil
	case extent.Last != 0 && (len(last.Records) == 0 || local.Checksum(&last.Records[0]) != extent.Last):
		return behind("it has a different record at offset %d", extent.End-1)
	}
	for from := uint64(0); from < extent.End; {
		page, err := c.src.read(ctx, from, maxPageBytes)
		switch {
		case err != nil:
			return err
		case page.Oldest > from:
			from = page.Oldest
			continue
		case len(page.Records) == 0 || page.Records[len(page.Records)-1].Next() <= from:
			return fmt.Errorf("the owner returned no record for offset %d", from)
		}
		var size int64
		for i := range page.Records {
			r := &page.Records[i]
			if from, size = r.Next(), size+int64(len(r.Frame)); from >= extent.End {
				return nil
			}
		}
		if err := waitUntil(ctx, c.throttle.charge(time.Now(), size), c.src.keepAlive); err != nil {
			return err
		}
	}
	return nil
}

func isUnknownMethod(err error) bool {
	e, ok := errors.AsType[*peer.Error](err)
	return ok && e.Code == peer.CodeUnknownMethod
}
