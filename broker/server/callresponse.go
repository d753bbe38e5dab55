package server

import (
	"felix.dev/felix/broker/bufpool"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/multiplex"
)

// respond sends the call's response. It waits for the transport unless the response is small and multiplexed.
func (c *call) respond(m wire.Message) {
	if e := c.send(m); e != nil {
		c.withhold(m, e)
	}
}

// send returns an error if the response exceeds a limit.
func (c *call) send(m wire.Message) *stream.Error {
	scratch := bufpool.Take(requestOverhead)
	defer scratch.Give()
	frame, err := c.encode(scratch.B, m)
	if err != nil {
		return refuse(wire.CodeLimitExceeded, "%s: %v", m.MessageType(), err)
	}
	n := int64(len(frame))
	if n <= requestOverhead && c.id != 0 {
		c.session.out.queue(frame)
		return nil
	}
	if n > requestOverhead {
		for _, b := range c.budgets {
			if !b.responses.try(n) {
				return refuseAfter(wire.CodeOverloaded, "response_queue_full", c.srv.cfg.OverloadRetry, "too many responses are unread")
			}
			defer b.responses.release(n)
		}
	}
	_ = c.session.out.sendFrame(frame) // the read loop notices a stream that has failed
	return nil
}

// withhold replaces a response that cannot be sent. The request may have taken effect.
func (c *call) withhold(m wire.Message, e *stream.Error) {
	if records, ok := m.(*wire.GroupRecords); ok {
		c.releaseClaims(records)
	}
	if !c.target.Repeatable {
		e.Retry = wire.RetryOutcomeUnknown
	}
	c.respond(errorMessage(e, c.session.codes()))
}

func (c *call) encode(dst []byte, m wire.Message) ([]byte, error) {
	if c.id != 0 {
		return multiplex.Append(dst, &multiplex.Frame{ID: c.id, Message: m})
	}
	if dst = wire.AppendMessage(dst, m); len(dst) > wire.HeaderLen+wire.MaxPayload {
		return nil, multiplex.ErrTooLarge
	}
	return dst, nil
}
