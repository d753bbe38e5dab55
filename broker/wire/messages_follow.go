package wire

// FeatureHiFollow enables StreamShards.Watch, StreamChanged, and the fields of Subscribed and SubscribeCursorError that
// identify a stream. It is an extension to the base protocol.
const FeatureHiFollow FeaturesHi = 0x0020_0000

// StreamChanged ends the watch that StreamShardsView.Watching confirmed, because the shard count may have changed. The
// broker sends it as the only message of a unidirectional stream.
type StreamChanged struct {
	Namespace string `json:"namespace"`
	Stream    string `json:"stream"`
}

// MessageType returns "stream_changed".
func (*StreamChanged) MessageType() string { return "stream_changed" }

var _ = register(func() Message { return new(StreamChanged) })
