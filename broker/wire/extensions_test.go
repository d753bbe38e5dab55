package wire

import "testing"

func TestEveryReleasedExtensionHasAName(t *testing.T) {
	const (
		bits  FeaturesHi = 0x5F31_FC00
		names            = "cache_log commit_if compression counter_removal follow group_batch group_policy key_filter " +
			"message_ids multiplex proxy publisher_epoch record_fields record_metadata resharding"
	)
	if got := bits.ExtensionNames(); got != names {
		t.Errorf("names of %#x: got %q, want %q", bits, got, names)
	}
	if got := FeaturesHi(0).Resolve(names); got != bits {
		t.Errorf("resolve all names: got %#x, want %#x", got, bits)
	}
}

// A broker forwards a resolved offer as bits, and the next broker resolves it again.
func FuzzResolveSurvivesForwarding(f *testing.F) {
	f.Add(uint32(0xFFFF_FFFF), " proxy unknown  proxy")
	f.Add(uint32(0x5F31_9C18), "")
	f.Fuzz(func(t *testing.T, word uint32, names string) {
		want := FeaturesHi(word).Resolve(names)
		if got := want.Resolve(""); got != want {
			t.Errorf("resolve %#x and %q twice: got %#x, want %#x", word, names, got, want)
		}
	})
}
