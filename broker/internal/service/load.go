package service

import (
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// recordFramingBytes is what an event frame adds to each record. Responses count it too, so that empty records are load.
const recordFramingBytes = 4

// Delivery is the size of the records of one shard in a response.
type Delivery struct{ Bytes, Records int }

func (d *Delivery) add(size int) {
	d.Bytes += size + recordFramingBytes
	d.Records++
}

// CountDelivery adds a response to the counters that subscriptions use: the broker's, which the autoscaler and the
// metrics read, and the shard's, which the rebalancer reads. shard is nil if the response came from another broker.
func (s *Service) CountDelivery(shard *stream.Shard, d Delivery) {
	if d.Records == 0 {
		return
	}
	s.Egress.CountResponse(d.Bytes, d.Records)
	if shard != nil {
		shard.CountDelivered(d.Bytes)
	}
}

// CountSent counts the first n records of the page as delivered.
func (p *Page) CountSent(n int) {
	var d Delivery
	for i := range p.Records[:n] {
		d.add(p.Records[i].Size())
	}
	p.svc.CountDelivery(p.shard, d)
}

// countLoad counts a successful call's publish or poll.
func (c *Call) countLoad(response wire.Message) {
	switch response.(type) {
	case *wire.CommitOK, *wire.PublishOK:
		c.countPublished()
	case *wire.GroupRecords:
		c.session.conn.noteGroupPoll(&c.Target)
	}
}

// CountSent counts the records of a response that was not withheld as delivered.
func (c *Call) CountSent(response wire.Message) {
	var d Delivery
	switch m := response.(type) {
	case *wire.StreamRecords:
		for i := range m.Records {
			r := &m.Records[i]
			d.add(len(r.Payload) + len(r.Key) + len(r.Headers))
		}
	case *wire.ValueResult:
		if r := m.Record; r != nil {
			d.add(len(r.Payload) + len(r.Key) + len(r.Headers))
		}
	case *wire.GroupRecords:
		for i := range m.Records {
			r := &m.Records[i]
			d.add(len(r.Payload) + len(r.Key) + len(r.Headers))
		}
		_ = wire.UnpackGroupRecords(m.Packed, func(r wire.GroupRecord) { d.add(len(r.Payload)) }) // the client reports a malformed response
	default:
		return
	}
	if !c.session.conn.IsPeer() {
		c.svc.CountDelivery(c.Shard, d)
	} else if c.Shard != nil { // the broker that forwarded the call counts the egress
		c.Shard.CountDelivered(d.Bytes)
	}
}

// countPublished counts a commit or a conditional publish like any publish, at the broker that its client is connected to.
func (c *Call) countPublished() {
	if c.session.conn.IsPeer() {
		return
	}
	switch m := c.request.(type) {
	case *wire.Commit:
		c.svc.countStored(1, len(m.Event))
	case *wire.CommitIf:
		c.svc.countStored(1, len(m.Event))
	case *wire.PublishIf:
		c.svc.CountPublish(m.Records, nil)
	}
}
