package server

import (
	"errors"
	"time"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/broker/internal/httpapi"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// uploadBody lets the server evict a stalled upload like a stalled frame.
type uploadBody struct{ *httpapi.Upload }

func (b uploadBody) Read(p []byte) (int, error)      { return b.Body.Read(p) }
func (b uploadBody) CancelRead(quic.StreamErrorCode) { b.Interrupt() }

func (h *httpSession) Publish(u *httpapi.Upload) (httpapi.Receipt, error) {
	s := h.session()
	defer s.waitBudget.stop()
	defer s.releaseGrants()
	s.in = uploadBody{u}
	s.conn.ingress, s.conn.budgets = newBudget(s.srv.cfg.ConnectionIngressBytes), make(map[stream.Place]*shardLimiter)

	limit := s.srv.cfg.MaxRecordBytes
	if u.Lines {
		limit = s.srv.cfg.MaxBatchBytes
	}
	size, err := u.Size(firstBytes, limit)
	if err != nil {
		return httpapi.Receipt{}, err
	}
	p := s.newPublishing()
	var place stream.Place
	err = s.withFrameMemory(wire.Header{Length: uint32(size)}, func() (err error) {
		if p.pub.Records, err = u.Records(limit); err == nil {
			place, err = s.placeUpload(p, h.name, u.Key) // the body stays within a budget while it waits
		}
		return err
	})
	if errors.Is(err, errNoFrameMemory) {
		err = s.overloaded(metrics.ShedPartialFrames)
	}
	if err != nil {
		p.done(stream.Result{Err: err})
		return httpapi.Receipt{}, err
	}
	receipt := httpapi.Receipt{Shard: wire.ShardOf(u.Key, u.Key != nil, s.pin.shards, s.pin.routing), Count: p.pub.Records.Count}
	receipt.Offset, err = s.awaitCommit(p, place)
	return receipt, err
}

func (s *session) placeUpload(p *publishing, name stream.Name, key []byte) (stream.Place, error) {
	if refusal := s.checkRecords(p.pub.Records); refusal != nil {
		if p.pub.Records.Count > 0 {
			refusal.Reason = httpapi.ReasonTooLarge
		}
		return nil, refusal
	}
	if err := s.checkCredentials(); err != nil {
		return nil, err
	}
	st, err := s.srv.cfg.Directory.Stream(name)
	if err != nil {
		return nil, asRefusal(err)
	}
	// Without the pin, a relay's upstream could choose another shard than the one reported.
	s.pin.shards, s.pin.routing = uint32(len(st.Places())), st.Routing
	p.pub.Keyed, p.pub.Key, p.since = key != nil, key, time.Now()
	p.cost = frameCost(uint32(len(p.pub.Records.Bytes) + len(key)))
	s.waitBudget.begin()
	place, refusal := s.place(p, []byte(name.Tenant), []byte(name.Namespace), []byte(name.Stream), key, key != nil)
	if refusal != nil {
		return nil, refusal
	}
	return place, nil
}

// awaitCommit publishes p and returns the offset of its first record.
func (s *session) awaitCommit(p *publishing, place stream.Place) (uint64, error) {
	result := make(chan stream.Result, 1)
	pub := p.pub // the pooled one keeps its callback
	pub.Done = func(r stream.Result) {
		s.srv.m.Publish.Ack.Observe(time.Since(p.since).Seconds())
		p.done(r)
		result <- r
	}
	place.Publish(&pub)
	select {
	case r := <-result:
		return r.Offset, r.Err
	case <-s.conn.ctx.Done():
		return 0, refuse(wire.CodeUnacknowledged, "the request ended before the commit")
	}
}
