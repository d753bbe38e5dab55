package native

import (
	"time"

	"felix.dev/felix/broker/wire"
)

func (s *session) publishJSON(m *wire.PublishJSON) error {
	return s.publishMessage(m.TenantID, m.Namespace, m.Stream, m.Key, m.Shard, wire.RecordsOf(m.Payload), m.RequestID, m.Ack)
}

func (s *session) publishBatchJSON(m *wire.PublishBatchJSON) error {
	return s.publishMessage(m.TenantID, m.Namespace, m.Stream, m.Key, m.Shard, m.Records, m.RequestID, m.Ack)
}

func (s *session) publishMessage(tenant, namespace, name string, key []byte, shard *uint32, records wire.Records, id *uint64, ack wire.AckMode) error {
	form := ackNone
	if ack != wire.AckNone {
		if id == nil {
			return fatal(wire.CodeInvalidRequest, "an acked publish needs a request_id")
		}
		form = ackJSON
	}
	p := s.newPublish()
	p.form, p.received, p.Shard = form, time.Now(), shard
	if id != nil {
		p.id = *id
	}
	s.publishRecords(p, tenant, namespace, name, key, records)
	return nil
}

func (s *session) publishIdempotent(m *wire.PublishIdempotent) error {
	p := s.newPublish()
	p.form, p.id, p.received = ackJSON, m.RequestID, time.Now()
	p.HasProducer, p.Producer, p.Sequence = true, m.ProducerID, m.Sequence
	p.Shard = m.Shard
	s.publishRecords(p, m.TenantID, m.Namespace, m.Stream, m.Key, m.Records)
	return nil
}

func (s *session) publishRecords(p *publish, tenant, namespace, name string, key []byte, records wire.Records) {
	p.Records, p.Keyed, p.Key = records, key != nil, key
	if place := s.admitPublish(p, []byte(tenant), []byte(namespace), []byte(name)); place != nil {
		s.Submit(&p.Publish, place)
	}
}
