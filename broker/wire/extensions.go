package wire

import "strings"

const (
	// baseFeaturesHi are the bits of the second word that mean the same here and in the base protocol.
	baseFeaturesHi FeaturesHi = 0x1F
	// laterBaseFeaturesHi are bits 5 to 8. Later versions of the base protocol always set them, and no release of this
	// module does. The higher bits of such a peer have the base protocol's meaning.
	laterBaseFeaturesHi FeaturesHi = 0x1E0
)

// extensions lists the extensions to the base protocol. Releases up to 0.3.0 negotiate them by bit.
var extensions = [...]struct {
	bit  FeaturesHi
	name string
}{
	{FeatureHiCacheLog, "cache_log"},
	{FeatureHiCommitIf, "commit_if"},
	{FeatureHiCompression, "compression"},
	{FeatureHiCounterRemoval, "counter_removal"},
	{FeatureHiFollow, "follow"},
	{FeatureHiGroupBatch, "group_batch"},
	{FeatureHiGroupPolicy, "group_policy"},
	{FeatureHiGroupRuns, "group_runs"},
	{FeatureHiHorizon, "horizon"},
	{FeatureHiKafkaRouting, "kafka_routing"},
	{FeatureHiKeyFilter, "key_filter"},
	{FeatureHiLatestPerKey, "latest_per_key"},
	{FeatureHiMessageIDs, "message_ids"},
	{FeatureHiMultiplex, "multiplex"},
	{FeatureHiProxy, "proxy"},
	{FeatureHiPublisherEpoch, "publisher_epoch"},
	{FeatureHiRecordFields, "record_fields"},
	{FeatureHiRecordMetadata, "record_metadata"},
	{FeatureHiResharding, "resharding"},
	{FeatureHiZone, "zone"},
}

// ExtensionNames returns the names of the extensions in f, separated by spaces.
func (f FeaturesHi) ExtensionNames() string {
	names := make([]string, 0, len(extensions))
	for _, e := range extensions {
		if f.Has(e.bit) {
			names = append(names, e.name)
		}
	}
	return strings.Join(names, " ")
}

// Resolve returns the features of a peer that sent the second word f and the given extension names. It ignores unknown
// names. The extension bits of f count only if there are no names and f has none of bits 5 to 8.
func (f FeaturesHi) Resolve(names string) FeaturesHi {
	if names != "" || f&laterBaseFeaturesHi != 0 {
		f &= baseFeaturesHi
	}
	for name := range strings.FieldsSeq(names) {
		for _, e := range extensions {
			if e.name == name {
				f |= e.bit
			}
		}
	}
	return f
}
