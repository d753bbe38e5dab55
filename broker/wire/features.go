package wire

// Features is the first word of feature bits: the requests that a broker serves, or the messages that a client can
// read. A peer may set unknown bits, so test individual bits instead of comparing words.
type Features uint32

// Feature bits of the first word.
const (
	FeatureTopology            Features = 0x0000_0001
	FeatureRedirect            Features = 0x0000_0002
	FeatureCacheDelete         Features = 0x0000_0004
	FeatureConsumerGroup       Features = 0x0000_0008
	FeatureGroupDeadLetters    Features = 0x0000_0010
	FeatureStreamShards        Features = 0x0000_0020
	FeatureCacheWatch          Features = 0x0000_0040
	FeatureCacheWatchRetained  Features = 0x0000_0080
	FeatureCounters            Features = 0x0000_0100
	FeatureIdempotentProducer  Features = 0x0000_0200
	FeatureCacheShards         Features = 0x0000_0400
	FeatureErrorCodes          Features = 0x0000_0800
	FeatureShardMoved          Features = 0x0000_1000
	FeatureUnsupported         Features = 0x0000_2000
	FeatureSequenceReused      Features = 0x0000_4000
	FeaturePublishPipeline     Features = 0x0000_8000
	FeatureAtomicCommit        Features = 0x0001_0000
	FeatureStreamPublishWindow Features = 0x0002_0000
	FeatureShardOwners         Features = 0x0004_0000
	FeatureAckOnCommit         Features = 0x0008_0000
	FeatureGroupConsumer       Features = 0x0010_0000
	FeatureSubscriptionLagged  Features = 0x0020_0000
	FeatureGroupSkipped        Features = 0x0040_0000
	FeatureGroupPublisher      Features = 0x0080_0000
	FeatureGroupAdmin          Features = 0x0100_0000
	FeatureCacheConditional    Features = 0x0200_0000
	FeatureRecordTimestamps    Features = 0x0400_0000
	FeatureGroupClaimControl   Features = 0x0800_0000
	FeaturePublishConditional  Features = 0x1000_0000
	FeatureStreamRead          Features = 0x2000_0000
	FeatureSubscribeQueue      Features = 0x4000_0000
	FeatureExtended            Features = 0x8000_0000 // the message also contains the second word, FeaturesHi
)

// Has reports whether all bits of want are set.
func (f Features) Has(want Features) bool { return f&want == want }

// FeaturesHi is the second word of feature bits. It is valid only with FeatureExtended. Extensions to the base protocol
// are negotiated by name, and Resolve converts the names to bits.
type FeaturesHi uint32

// Feature bits of the second word.
const (
	FeatureHiInspect       FeaturesHi = 0x1
	FeatureHiStreamDeleted FeaturesHi = 0x2
	FeatureHiPublishWidth  FeaturesHi = 0x4
	FeatureHiExplicitShard FeaturesHi = 0x8
	FeatureHiHeadTrim      FeaturesHi = 0x10
	// FeatureHiMultiplex enables the Multiplex message. It is an extension to the base protocol.
	FeatureHiMultiplex FeaturesHi = 0x0800_0000
	// FeatureHiResharding enables the PinShards and ShardsChanged messages. It is an extension to the base protocol.
	FeatureHiResharding FeaturesHi = 0x4000_0000
	// FeatureHiProxy enables Subscribe.ProxyFor. It is an extension to the base protocol.
	FeatureHiProxy FeaturesHi = 0x1000_0000
	// FeatureHiCompression is offered by a client that can read compressed event frames. It is a protocol extension.
	FeatureHiCompression FeaturesHi = 0x0010_0000
)

// Has reports whether all bits of want are set.
func (f FeaturesHi) Has(want FeaturesHi) bool { return f&want == want }

// Common sets of the flags and features that a broker advertises. Package native adds the bits of further requests.
// docs/reference/wire-protocol.md explains each bit.
const (
	// StandaloneFlags omits FlagAckOwner, because a standalone broker does not forward publishes.
	StandaloneFlags = FlagPublish | FlagEventsLegacy | FlagEvents | FlagPublishAcked | FlagAck |
		FlagEventOffsets | FlagPublishKeyed | FlagAckCode | FlagAckDetail | FlagEventSkipped | FlagAckOffset
	// StandaloneFeatures are the basic features, which do not involve other brokers.
	StandaloneFeatures = FeatureStreamShards | FeatureErrorCodes | FeatureShardMoved |
		FeatureUnsupported | FeatureSubscriptionLagged
	// ClusterFlags are the flags of a cluster member, which forwards publishes.
	ClusterFlags = StandaloneFlags | FlagAckOwner
	// ClusterFeatures adds discovery and redirects. Every broker advertises them, including a standalone broker.
	ClusterFeatures = StandaloneFeatures | FeatureTopology | FeatureRedirect | FeatureShardOwners
	// IdempotentFlags and IdempotentFeatures announce support for idempotent publishes.
	IdempotentFlags    = FlagPublishIdempotent
	IdempotentFeatures = FeatureIdempotentProducer | FeatureSequenceReused
)

// Offer contains the capabilities that a client declared in its auth message.
type Offer struct {
	// Negotiated is false if the client sent no flags. Such a client receives "ok" instead of "auth_ok", and is assumed
	// to support BaseFlags and no features.
	Negotiated bool
	Flags      Flags
	Features   Features
	FeaturesHi FeaturesHi
}
