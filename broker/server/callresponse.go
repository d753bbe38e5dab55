package server

import (
	"felix.dev/felix/broker/bufpool"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/multiplex"
)

// respond sends the call's response. It waits for the transport unless the response is small and multiplexed.
func (c *call) respond(m wire.Message) {
	scratch := bufpool.Take(requestOverhead)
	defer scratch.Give()
	frame, err := c.encode(scratch.B, m)
	if err != nil {
		c.withhold(refuse(wire.CodeLimitExceeded, "%s: %v", m.MessageType(), err))
		return
	}
	n := int64(len(frame))
	if n <= requestOverhead && c.id != 0 {
		c.session.out.queue(frame)
		return
	}
	if n > requestOverhead {
		for _, b := range c.budgets {
			if !b.responses.try(n) {
				c.withhold(refuseAfter(wire.CodeOverloaded, "response_queue_full", c.srv.cfg.OverloadRetry, "too many responses are unread"))
				return
			}
			defer b.responses.release(n)
		}
	}
	_ = c.session.out.sendFrame(frame) // the read loop notices a stream that has failed
}

// withhold replaces a response that cannot be sent. The request may have taken effect.
func (c *call) withhold(e *stream.Error) {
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
