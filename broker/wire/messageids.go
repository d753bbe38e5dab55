package wire

// Constants of the message ID extension, described in docs/reference/wire-protocol.md.
const (
	// FeatureHiMessageIDs enables Attributes.ID in a publish, and FlagAckDuplicates in its response.
	FeatureHiMessageIDs FeaturesHi = 0x0000_8000
)
