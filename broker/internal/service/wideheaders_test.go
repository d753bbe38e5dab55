package service

import (
	"strings"
	"testing"

	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

func TestWideHeadersNeedANamedShardAndVersion8(t *testing.T) {
	wide := wire.Headers(strings.Repeat("\x01n\x00", 65))
	for name, tt := range map[string]struct {
		version capability.Version
		shard   *uint32
		headers wire.Headers
		want    string
	}{
		"finalized":     {8, new(uint32), wide, ""},
		"not finalized": {7, new(uint32), wide, "felix cluster finalize"},
		"64 headers":    {7, new(uint32), wide[3:], ""},
		"routed by key": {8, nil, wide, "65 headers"},
		"truncated":     {8, new(uint32), wide[:len(wide)-1], "bad value"},
	} {
		s := new(Service)
		s.Capabilities, s.MaxRecordBytes, s.MaxBatchBytes = capability.NewGate(capability.Latest), 1000, 1000
		s.Capabilities.Advance(tt.version)
		p := &stream.Publish{Shard: tt.shard, Records: wire.RecordsOf(nil)}
		p.Records.Meta = p.Records.Meta.Append(1, wire.Attributes{Headers: tt.headers})
		if e := s.prepareMetadata(p, new(summarize(p)), wire.Offer{}, true, ""); (e == nil) != (tt.want == "") || e != nil && !strings.Contains(e.Message, tt.want) {
			t.Errorf("publish, %s: got error %v, want %q", name, e, tt.want)
		}
	}
}
