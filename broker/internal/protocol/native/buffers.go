package native

import (
	"felix.dev/felix/broker/bufpool"
	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/broker/wire/frameio"
)

// A frame's buffer starts at firstBytes and grows by the factor growBy, so a declared length alone allocates little.
const firstBytes, growBy = service.UncountedFrame, 8

// readPayload reads a frame within the tenant's and the broker's budgets. The caller must free buf even after an error.
func (s *session) readPayload(h wire.Header) (buf *bufpool.Buffer, err error) {
	err = s.Receive(h.Length, func() error {
		buf, err = readPayload(s.frames, h)
		return err
	})
	return buf, err
}

func readPayload(r *frameio.Reader, h wire.Header) (*bufpool.Buffer, error) {
	length := int(h.Length)
	var buf *bufpool.Buffer
	for have, size := 0, min(length, firstBytes); ; have, size = size, min(length, growBy*size) {
		larger := bufpool.Take(size)
		if buf != nil {
			larger.B = append(larger.B, buf.B...)
			buf.Give()
		}
		buf = larger
		part, err := r.Payload(wire.Header{Flags: h.Flags, Length: uint32(size - have)}, buf.B[have:have])
		buf.B = buf.B[:have+len(part)]
		if err != nil || size == length {
			return buf, err
		}
	}
}
