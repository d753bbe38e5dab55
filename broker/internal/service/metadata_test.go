package service

import (
	"testing"

	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

const rust = wire.Features(0xFB77_FFFF)

// The Rust client's publish_records sends the records of a shard as one batch, under the first record's key.
func TestRoutingKeyIsStoredOnlyIfItIsEveryRecordsKey(t *testing.T) {
	current := wire.Offer{Features: earlierGoClient | wire.FeatureExtended, FeaturesHi: wire.FeatureHiRecordMetadata}
	for name, tt := range map[string]struct {
		offer      wire.Offer
		records    int
		idempotent bool
		stored     bool
	}{
		"one record":                            {wire.Offer{Features: rust}, 1, false, true},
		"batch":                                 {wire.Offer{Features: rust}, 2, false, false},
		"idempotent batch":                      {wire.Offer{Features: rust}, 2, true, true},
		"one record of an earlier Go client":    {wire.Offer{Features: earlierGoClient}, 1, false, true},
		"idempotent batch of earlier Go client": {wire.Offer{Features: earlierGoClient}, 2, true, false},
		"idempotent batch of a relay":           {current, 2, true, false},
	} {
		p := &stream.Publish{Keyed: true, Key: []byte("k"), HasProducer: tt.idempotent, Records: wire.RecordsOf(make([][]byte, tt.records)...)}
		if err := new(Service).prepareMetadata(p, new(summarize(p)), tt.offer, false, ""); err != nil {
			t.Fatal(err)
		}
		attributes := p.Records.Meta.Reader(0)
		for i := range tt.records {
			if a := attributes.Next(); a.Keyed != tt.stored || a.Keyed && string(a.Key) != "k" {
				t.Errorf("%s: record %d has %+v", name, i, a)
			}
		}
	}
}

func TestRoutingKeysOfOlderClientsDoNotFinalizeAnUpgrade(t *testing.T) {
	for name, tt := range map[string]struct {
		offer  wire.Offer
		stored bool
	}{
		"older client":   {wire.Offer{Features: rust}, false},
		"current client": {wire.Offer{Features: rust, FeaturesHi: wire.FeatureHiRecordMetadata}, true},
		"HTTP":           {wire.Offer{}, true},
	} {
		s, gate := new(Service), capability.NewGate(capability.Latest)
		s.Capabilities = gate
		gate.OnImplicit(func() error {
			gate.Advance(capability.Implicit)
			return nil
		})
		p := &stream.Publish{Keyed: true, Key: []byte("k"), Records: wire.RecordsOf([]byte("a"))}
		err := s.prepareMetadata(p, new(summarize(p)), tt.offer, name == "HTTP", "")
		if stored, finalized := len(p.Records.Meta) > 0, gate.Enabled(capability.RecordMetadata); err != nil || stored != tt.stored || finalized != tt.stored {
			t.Errorf("%s: key stored %t, finalized %t, error %v", name, stored, finalized, err)
		}
	}
}

// Admit checks a publisher's shard count only if keys will be stored.
func TestSummaryFollowsAddedAndDroppedKeys(t *testing.T) {
	for size, want := range map[int]bool{wire.MaxKey: true, wire.MaxKey + 1: false} {
		p := &stream.Publish{Keyed: true, Key: make([]byte, size), Records: wire.RecordsOf(nil)}
		meta := summarize(p)
		if e := new(Service).prepareMetadata(p, &meta, wire.Offer{}, true, ""); e != nil {
			t.Fatalf("routing key of %d bytes: got error %v, want none", size, e)
		}
		if stored := hasKeys(p.Records.Meta); stored != want || meta.HasKeys != want {
			t.Errorf("routing key of %d bytes: got stored %t and HasKeys %t, want both %t", size, stored, meta.HasKeys, want)
		}
	}
}
