package kafka

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/internal/service"
)

const (
	// The memory budget selects the size limit of a listResponse from this range. The settings of 10,000 topics need 17 MiB.
	minListBytes, maxListBytes = 32 << 20, 256 << 20
	// listPartBytes is the size at which a listResponse starts another buffer.
	listPartBytes = 64 << 10
)

// listResponse builds a response that consists of a throttle time and an array. It encodes and charges the elements as
// they are added, because a topic's settings are many times larger than its name, and larger still before encoding.
type listResponse struct {
	c        *conn
	flexible bool
	count    int
	parts    [][]byte // full buffers of elements
	last     []byte
	scratch  []byte

	size, reserved int64
}

// add appends the only element of a response.
func (l *listResponse) add(single kmsg.Response) error {
	single.SetVersion(l.c.header.version)
	l.scratch = single.AppendTo(l.scratch[:0])
	element := l.scratch[8:] // after the throttle time and the array's length
	if l.flexible {
		element = l.scratch[5 : len(l.scratch)-1] // the length and the final tagged fields have one byte each
	}
	if len(l.last)+len(element) > listPartBytes {
		l.parts, l.last = append(l.parts, l.last), make([]byte, 0, listPartBytes)
	}
	l.last, l.count, l.size = append(l.last, element...), l.count+1, l.size+int64(len(element))
	if limit := l.c.srv.maxListBytes.Current(); l.size > limit {
		return fmt.Errorf("the response exceeds %d bytes; name fewer topics in each request", limit)
	}
	if l.size > max(l.reserved, service.RequestOverhead) {
		l.release() // only a single reservation can exceed the connection's budget
		if e := l.c.session.ReserveResponse(l.size + listPartBytes); e != nil {
			return e
		}
		l.reserved = l.size + listPartBytes
	}
	return nil
}

// release must be called after the last use of l.
func (l *listResponse) release() {
	l.c.session.ReleaseResponse(l.reserved)
	l.reserved = 0
}

// send writes the response, and returns the handler's result.
func (l *listResponse) send() kmsg.Response {
	head := kbin.AppendInt32(appendResponseHeader(nil, l.c.header.correlationID, l.flexible), 0)
	if l.flexible {
		head, l.last = kbin.AppendCompactArrayLen(head, l.count), append(l.last, 0)
	} else {
		head = kbin.AppendArrayLen(head, l.count)
	}
	var frame vectoredFrame
	frame.addBytes(head)
	for _, part := range l.parts {
		frame.addBytes(part)
	}
	frame.addBytes(l.last)
	if err := l.c.writeVectored(&frame, l.c.session.ResponseOwner()); err != nil {
		return l.c.fail(err)
	}
	return responseHandled
}
