package httpapi

import (
	"context"
	"errors"

	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// call serves a shard request at its leader and returns the response, whose type is R. size is the size of the
// request's variable fields.
func call[R wire.Message](ctx context.Context, req *request, m wire.ShardRequest, size int) (response R, err error) {
	c := req.NewCall(service.Handlers[m.MessageType()], m, uint32(size))
	out, err := c.Admit(nil)
	if out == nil && err == nil {
		out, err = c.Run(ctx)
	}
	if errors.Is(err, service.ErrRedirect) {
		return response, service.NoLeaderError(&stream.Elsewhere{Reason: stream.ReasonMoving})
	}
	response, ok := out.(R)
	switch {
	case err != nil:
		return response, c.Classify(err)
	case !ok:
		return response, c.Classify(errors.New("httpapi: unexpected response " + out.MessageType()))
	}
	c.CountSent(out)
	return response, nil
}
