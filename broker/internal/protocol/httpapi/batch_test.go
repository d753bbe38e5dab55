package httpapi

import (
	"testing"

	"felix.dev/felix/broker/wire"
)

func FuzzParseBatch(f *testing.F) {
	f.Add([]byte("{\"size\":1,\"id\":\"a\",\"headers\":\"n=%00\"}\n\n{\"size\":0,\"id\":\"b\"}\n"), []byte("k"))
	f.Add([]byte("{\"size\":2}\nab{\"size\":1,\"headers\":\"n=v\"}\nc"), []byte(nil))
	f.Add([]byte("{\"size\":4294967295}\n"), []byte{})
	f.Fuzz(func(t *testing.T, body, key []byte) {
		const limit = 1000
		records, err := parseBatch(body, key, limit)
		if err != nil || records.Count == 0 {
			return
		}
		if _, err := wire.ParseRegion(records.Count, records.AppendRegion(nil), len(records.Meta) > 0); err != nil || records.Size() > limit {
			t.Errorf("parseBatch(%q): got %d bytes that decode with error %v, want valid records of at most %d bytes", body, records.Size(), err, limit)
		}
	})
}
