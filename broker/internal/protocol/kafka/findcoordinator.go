package kafka

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/internal/service"
)

// The key types of a FindCoordinator request.
const groupKeyType, transactionKeyType = 0, 1

var _ = handle(0, 6, (*conn).findCoordinator)

// coordinator returns the broker that the client should send group requests to, and reports whether that is this broker.
// Any broker forwards them, so a stale answer is harmless.
func (c *conn) coordinator() (_ broker, self bool) {
	view := c.brokers()
	b := view.self
	if other, _ := c.svc.LocateKafkaCoordinator(); other != nil {
		b = view.serving(other.NodeID)
	}
	return b, b == view.self
}

func (c *conn) findCoordinator(req *kmsg.FindCoordinatorRequest) kmsg.Response {
	found := c.coordinatorOfType(req.CoordinatorType)
	if req.Version < 4 {
		return &kmsg.FindCoordinatorResponse{ErrorCode: found.ErrorCode, ErrorMessage: found.ErrorMessage, NodeID: found.NodeID, Host: found.Host, Port: found.Port}
	}
	keys := distinct(req.CoordinatorKeys)
	if size := int64(len(keys)) * resultBytes; size > service.RequestOverhead { // an entry is much larger than its key
		if e := c.session.ReserveResponse(size); e != nil {
			return c.fail(e)
		}
		defer c.session.ReleaseResponse(size)
	}
	resp := kmsg.NewPtrFindCoordinatorResponse()
	for _, found.Key = range keys {
		resp.Coordinators = append(resp.Coordinators, found)
	}
	return resp
}

// coordinatorOfType returns the result that all keys of a type share.
func (c *conn) coordinatorOfType(keyType int8) kmsg.FindCoordinatorResponseCoordinator {
	if keyType == groupKeyType {
		b, _ := c.coordinator()
		return kmsg.FindCoordinatorResponseCoordinator{NodeID: b.id, Host: b.host, Port: b.port}
	}
	e := errNoTransactions
	if keyType != transactionKeyType {
		e = errorf(kerr.InvalidRequest, "key type %d is not supported; Felix coordinates only classic groups", keyType)
	}
	c.logRejection(kmsg.FindCoordinator, e)
	return kmsg.FindCoordinatorResponseCoordinator{NodeID: -1, Port: -1, ErrorCode: e.code.Code, ErrorMessage: &e.message}
}
