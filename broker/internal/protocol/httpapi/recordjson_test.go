package httpapi

import (
	"bytes"
	"testing"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/testkit"
)

func FuzzAppendRecordMatchesTheEncoder(f *testing.F) {
	for i, seed := range []string{"", "plain <&>", "\"\\\n\r\t", "é\u2028x\u2029€", "a\x00", "a\x7f", "a\u0085", "a\xff", "\ufffd"} {
		f.Add([]byte(seed), []byte(seed), i%2 == 0, uint64(1)<<(i*7), uint32(i*500_000))
	}
	f.Fuzz(func(t *testing.T, key, payload []byte, keyed bool, offset uint64, micros uint32) {
		r := &stream.Record{Offset: offset, Payload: payload}
		r.TimeMicros, r.Keyed, r.Key = int64(micros), keyed, key
		r.Null, r.HasProducerTime, r.ProducerTime = len(payload) == 0, keyed, int64(offset)
		var want bytes.Buffer
		testkit.Must(t, newEncoder(&want).Encode(recordOf(3, r)))
		if got, err := appendRecord(nil, 3, r); err != nil || !bytes.Equal(got, want.Bytes()) {
			t.Errorf("got %s, %v; want %s", got, err, &want)
		}
	})
}
