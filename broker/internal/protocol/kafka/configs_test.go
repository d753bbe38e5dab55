package kafka

import (
	"testing"

	"felix.dev/felix/broker/catalog"
)

func TestWritingBackTheReportedSizeLimitChangesNothing(t *testing.T) {
	spec := catalog.StreamSpec{
		Name: catalog.Name{Tenant: "dev", Namespace: "default", Stream: "s"}, Durability: catalog.Durable, Shards: 3,
		Retention: catalog.Retention{MaxBytes: 3_000_002},
	}
	for value, want := range map[string]int64{"1000000": 3_000_002, "999999": 2_999_997, "-1": 0} {
		got, err := applyConfigs(&spec, map[string]*string{configRetentionBytes: &value})
		if err != nil || got.MaxBytes != want {
			t.Errorf("set retention.bytes to %s: got %d bytes and error %v, want %d", value, got.MaxBytes, err, want)
		}
	}
}
