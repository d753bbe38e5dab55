package transfer

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/internal/backend"
	"felix.dev/felix/broker/internal/backend/local"
	"felix.dev/felix/broker/internal/datadir"
	"felix.dev/felix/broker/peer"
	"felix.dev/felix/broker/route"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

const (
	methodPage  = "shard.page"
	methodFence = "shard.hand-over"

	movePageBytes = 512 << 10
	// fenceLag is how many offsets the copy may lag when the owner is fenced.
	fenceLag = 1024
)

// Service is both ends of shard transfers on one broker.
type Service struct {
	Env      *backend.Env
	Peers    *peer.Transport
	Local    *local.Backend
	Journals *local.Journals
	// Sync waits until this broker has reconciled its catalog.
	Sync func(context.Context) error
}

type pageRequest struct {
	Incarnation string `json:"incarnation"`
	Shard       uint32 `json:"shard"`
	Epoch       uint64 `json:"epoch"`
	From        uint64 `json:"from"`
}

func (r *pageRequest) key() route.Key { return route.Key{Incarnation: r.Incarnation, Shard: r.Shard} }

type pageResponse struct {
	Oldest  uint64        `json:"oldest"`
	End     uint64        `json:"end"`
	Records []movedRecord `json:"records,omitempty"`
}

type movedRecord struct {
	Kind     seglog.Kind `json:"kind"`
	Base     uint64      `json:"base"`
	Count    uint32      `json:"count"`
	Micros   int64       `json:"micros"`
	Producer *[2]uint64  `json:"producer,omitempty"` // id, sequence
	Frame    []byte      `json:"frame"`
}

func (r *movedRecord) record() seglog.Record {
	out := seglog.Record{Kind: r.Kind, Base: r.Base, Count: r.Count, TimeMicros: r.Micros, Frame: r.Frame}
	if r.Producer != nil {
		out.HasProducer, out.Producer, out.Sequence = true, r.Producer[0], r.Producer[1]
	}
	return out
}

// Pull implements cluster.Config.MoveShard.
func (s *Service) Pull(ctx context.Context, m cluster.ShardMove) error {
	if err := s.Sync(ctx); err != nil { // closes the log if this broker owned the shard before
		return err
	}
	e, shard := &m.Entry, int(m.Shard)
	req := pageRequest{Incarnation: e.Incarnation, Shard: m.Shard, Epoch: m.Epoch}
	var at pageResponse
	if err := s.Peers.Call(ctx, m.From, methodPage, req, &at); err != nil {
		return fmt.Errorf("broker: move shard %d of %s from %s: %w", shard, e.Spec.Name, m.From, err)
	}
	log, err := s.openCopy(e, shard, at.Oldest)
	if err != nil {
		return err
	}
	if err = s.verifyPrefix(ctx, m.From, req, log); err == nil {
		err = s.copyShard(ctx, m.From, req, log)
	}
	return errors.Join(err, log.Close())
}

// openCopy opens the partial copy, or an empty log.
func (s *Service) openCopy(e *catalog.Entry, shard int, oldest uint64) (*seglog.Log, error) {
	cfg, err := s.Env.CopyConfig(e, shard)
	if err != nil {
		return nil, err
	}
	cfg.First = max(cfg.First, oldest)
	// A journal from an earlier ownership must not be replayed over the copy.
	if err := s.Journals.Forget(e, shard); err != nil {
		return nil, err
	}
	log, recovery, err := seglog.Open(cfg)
	if err == nil && recovery.Corruption != nil { // start over
		if err = errors.Join(log.Close(), datadir.RemoveTransferMarker(cfg.Dir)); err == nil {
			err = seglog.Remove(cfg.FS, cfg.Dir)
		}
		if err == nil {
			log, _, err = seglog.Open(cfg)
		}
	}
	if err != nil {
		return nil, err
	}
	log.SetRetention(backend.ShardRetention(&e.Spec))
	if log.Next() >= oldest {
		return log, nil
	}
	if err := log.Reset(oldest); err != nil { // retention has overtaken the copy
		return nil, errors.Join(err, log.Close())
	}
	return log, nil
}

// verifyPrefix discards the local log unless its last record matches the owner's. A former
// owner may hold unacknowledged records at offsets that were reassigned.
func (s *Service) verifyPrefix(ctx context.Context, from string, req pageRequest, log *seglog.Log) error {
	if log.Next() == log.Oldest() {
		return nil
	}
	req.From = log.Next() - 1
	have, _, err := log.Records(req.From, 1, nil)
	if err != nil {
		return err
	}
	var page pageResponse
	if err := s.Peers.Call(ctx, from, methodPage, req, &page); err != nil {
		return fmt.Errorf("broker: move shard %d of incarnation %s from %s: %w", req.Shard, req.Incarnation, from, err)
	}
	if len(have) > 0 && len(page.Records) > 0 {
		a, b := &have[0], page.Records[0].record()
		if a.Kind == b.Kind && a.Base == b.Base && a.Count == b.Count && a.TimeMicros == b.TimeMicros && bytes.Equal(a.Frame, b.Frame) {
			return nil
		}
	}
	s.Env.Log.Info("local copy of the shard differs from the owner's, restarting the copy", slog.String("from", from), slog.Uint64("offset", req.From))
	return log.Reset(page.Oldest)
}

// copyShard copies until the owner is fenced and the copy is complete.
func (s *Service) copyShard(ctx context.Context, from string, req pageRequest, log *seglog.Log) error {
	method := methodPage
	for pages := 0; ; pages++ {
		req.From = log.Next()
		var page pageResponse
		if err := s.Peers.Call(ctx, from, method, req, &page); err != nil {
			return fmt.Errorf("broker: move shard %d of incarnation %s from %s: %w", req.Shard, req.Incarnation, from, err)
		}
		if page.Oldest > log.Next() {
			if err := log.Reset(page.Oldest); err != nil {
				return err
			}
			continue
		}
		records := make([]seglog.Record, 0, len(page.Records))
		for _, r := range page.Records {
			if r.Base < log.Next() { // the page began inside of a record that is here
				continue
			}
			records = append(records, r.record())
		}
		if err := log.Append(records); err != nil {
			return err
		}
		if pages%256 == 255 {
			s.Env.Log.Info("shard migration to this broker is in progress", slog.String("from", from), slog.Uint64("offset", log.Next()), slog.Uint64("of", page.End))
		}
		missing := page.End - min(page.End, log.Next())
		switch {
		case method == methodFence && missing == 0:
			return log.Sync()
		case missing <= fenceLag:
			method = methodFence
		}
	}
}

// Register serves this broker's shards to destinations.
func (s *Service) Register() {
	s.Peers.HandleCall(methodPage, func(_ context.Context, _ string, body json.RawMessage) (any, error) {
		return s.readPage(body, func(route.Key) error { return nil })
	})
	s.Peers.HandleCall(methodFence, func(ctx context.Context, from string, body json.RawMessage) (any, error) {
		return s.readPage(body, func(key route.Key) error { return s.Fence(ctx, key, from) })
	})
}

// Fence stops writes to a shard that the catalog is moving to another broker.
func (s *Service) Fence(ctx context.Context, key route.Key, to string) error {
	if err := s.Sync(ctx); err != nil {
		return err
	}
	return s.Local.Fence(ctx, key, to)
}

func (s *Service) readPage(body json.RawMessage, before func(route.Key) error) (any, error) {
	var req pageRequest
	if err := json.Unmarshal(body, &req); err != nil {
		return nil, fmt.Errorf("broker: shard page request: %w", err)
	}
	o := s.Local.Shard(req.key())
	if o == nil || o.Epoch != req.Epoch || o.Segments == nil {
		return nil, &stream.Error{Code: wire.CodeShardUnavailable, Retry: wire.RetryNow, Reason: stream.ReasonNotReady, Message: "the shard is not on this broker"}
	}
	if err := before(req.key()); err != nil {
		return nil, err
	}
	page := pageResponse{Oldest: o.Oldest(), End: o.Mark()}
	if req.From < page.Oldest || req.From >= page.End {
		return page, nil
	}
	records, _, err := o.Segments.Records(req.From, movePageBytes, nil)
	if err != nil {
		return nil, err
	}
	for i := range records {
		r := &records[i]
		if r.Base >= page.End {
			break
		}
		out := movedRecord{Kind: r.Kind, Base: r.Base, Count: r.Count, Micros: r.TimeMicros, Frame: r.Frame}
		if r.HasProducer {
			out.Producer = &[2]uint64{r.Producer, r.Sequence}
		}
		page.Records = append(page.Records, out)
	}
	return page, nil
}
