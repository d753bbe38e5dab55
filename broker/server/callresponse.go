package server

import (
	"felix.dev/felix/broker/bufpool"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/multiplex"
)

// respond sends the call's response. It waits for the transport unless the response is small and multiplexed.
func (c *call) respond(m wire.Message) { c.respondVia(func(send func()) { send() }, m) }

// respondVia is respond, but passes the part that waits for the transport to run.
func (c *call) respondVia(run func(func()), m wire.Message) {
	scratch := bufpool.Take(requestOverhead)
	frame, err := c.encode(scratch.B, m)
	switch {
	case err != nil:
		scratch.Give()
		c.withhold(m, refuse(wire.CodeLimitExceeded, "%s: %v", m.MessageType(), err))
	case len(frame) <= requestOverhead && c.id != 0:
		c.session.out.queue(frame)
		scratch.Give()
	default:
		run(func() {
			defer scratch.Give()
			if e := c.send(frame); e != nil {
				c.withhold(m, e)
			}
		})
	}
}

// send returns an error if too many large responses are unread.
func (c *call) send(frame []byte) *stream.Error {
	if n := int64(len(frame)); n > requestOverhead {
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
