package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/internal/service"
)

// Package kmsg allocates an array as soon as it has read its length, so decoding can briefly need many times the size
// of a request. These factors estimate that peak, and the memory of a decoded request with its response.
const decodingFactor, decodedFactor = 128, 8

// These are the same estimates for each entry of a request whose layout has been checked, without its strings.
const decodingEntryBytes, decodedEntryBytes = 512, 128

// decodingCost estimates the memory of a request during and after decoding. The entries of an admin request may cost as
// much as the worst request of wideBytes.
func decodingCost(req kmsg.Request, body []byte, wideBytes int64) (peak, decoded int64, _ error) {
	size, layout := int64(len(body)), adminLayouts[kmsg.Key(req.Key())]
	if layout == nil {
		return size * decodingFactor, size * decodedFactor, nil
	}
	r := newLayoutReader(req, body, wideBytes*decodingFactor/decodingEntryBytes)
	layout(&r)
	err := r.finish(req.Key())
	size *= 2 // the frame, and the strings that are copied from it
	return size + r.entries*decodingEntryBytes, size + r.entries*decodedEntryBytes, err
}

// decode decodes a request under the request budgets. The caller must call release unless there is an error.
func (c *conn) decode(req kmsg.Request, body []byte) (release func(), err error) {
	release = func() {}
	if req.Key() == kmsg.Produce.Int16() {
		if err := checkProduceLayout(req, body); err != nil {
			return nil, err
		}
	} else if len(body) > service.UncountedFrame && c.authenticated() {
		peak, decoded, err := decodingCost(req, body, c.srv.maxWideBytes.Current())
		if err != nil {
			return nil, err
		}
		if e := c.session.ReserveDecoding(peak, int64(len(body))); e != nil {
			return nil, e
		}
		defer c.session.ReleaseRequest(peak - decoded)
		release = func() { c.session.ReleaseRequest(decoded) }
	}
	if err := req.ReadFrom(body); err != nil {
		release()
		return nil, protocolErrorf("the %s request is malformed", kmsg.NameForKey(req.Key()))
	}
	return release, nil
}
