package wire

// Flags are the flag bits of a frame header. A sender may set only the bits that the receiver offered or advertised.
type Flags uint16

// Flag bits. 0 means that the payload is one JSON message.
const (
	FlagPublish           Flags = 0x0001 // binary publish batch
	FlagEventsLegacy      Flags = 0x0002 // event batch that starts with a subscription ID
	FlagEvents            Flags = 0x0004 // event batch without a subscription ID, so subscribers can share the frame
	FlagPublishAcked      Flags = 0x0008 // with FlagPublish: the broker must respond
	FlagAck               Flags = 0x0010 // response to an acked publish
	FlagEventOffsets      Flags = 0x0020 // with events: base offset present
	FlagPublishKeyed      Flags = 0x0040 // with FlagPublish: routing key present
	FlagAckOwner          Flags = 0x0080 // with FlagAck: shard owner present
	FlagPublishIdempotent Flags = 0x0100 // with acked publish: producer id and sequence
	FlagAckCode           Flags = 0x0200 // with failed ack: code and retry class
	FlagAckDetail         Flags = 0x0400 // with FlagAckCode: reason and retry delay
	FlagEventSkipped      Flags = 0x0800 // with FlagEventOffsets: count of skipped offsets
	FlagAckOffset         Flags = 0x1000 // with successful ack: offset of the first record
	FlagEventPublisher    Flags = 0x2000 // with events: publisher name
	FlagEventTimes        Flags = 0x4000 // with events: append time of each event

	// KnownFlags contains every bit that this package defines.
	KnownFlags Flags = 0x7FFF
	// BaseFlags contains the flags that a peer supports if it does not negotiate.
	BaseFlags = FlagPublish | FlagEventsLegacy | FlagEvents
)

// Has reports whether all bits of want are set.
func (f Flags) Has(want Flags) bool { return f&want == want }

// The modifier bits that each kind of frame allows.
const (
	publishModifiers = FlagPublishAcked | FlagPublishKeyed | FlagPublishIdempotent | FlagPublishMetadata | FlagPublishShard
	ackModifiers     = FlagAckOwner | FlagAckCode | FlagAckDetail | FlagAckOffset
	eventModifiers   = FlagEventOffsets | FlagEventSkipped | FlagEventPublisher | FlagEventTimes
)

// Kind is the type of a frame's payload, as determined by its flags.
type Kind uint8

// Frame kinds. The zero value is invalid.
const (
	KindMessage Kind = iota + 1
	KindPublish
	KindEvents
	KindEventsLegacy
	KindAck
)

func (k Kind) String() string {
	switch k {
	case KindMessage:
		return "message"
	case KindPublish:
		return "publish"
	case KindEvents:
		return "events"
	case KindEventsLegacy:
		return "legacy events"
	case KindAck:
		return "ack"
	}
	return "no kind"
}

// Kind returns the kind of a frame with these flags. An error is a DecodeError that wraps an UnknownFlagsError or a
// FlagsError.
func (f Flags) Kind() (Kind, error) {
	if unknown := f &^ KnownFlags; unknown != 0 {
		return 0, decodeErr("flags", &UnknownFlagsError{Flags: unknown})
	}
	kind, allowed := KindMessage, Flags(0)
	switch lead := f & (FlagPublish | FlagEventsLegacy | FlagEvents | FlagAck); lead {
	case 0:
	case FlagPublish:
		kind, allowed = KindPublish, lead|publishModifiers
	case FlagEventsLegacy:
		kind, allowed = KindEventsLegacy, lead|eventModifiers
	case FlagEvents:
		kind, allowed = KindEvents, lead|eventModifiers
		if f&^FlagEventSkipped == offsetFrameFlags|FlagEventMetadata {
			allowed |= FlagEventMetadata
		}
	case FlagAck:
		kind, allowed = KindAck, lead|ackModifiers
		if f.Has(FlagAckOffset) {
			allowed |= FlagAckDuplicates
		}
	default:
		return 0, flagsErr(f, "more than one kind of frame")
	}
	switch {
	case f&^allowed != 0:
		return 0, flagsErr(f, "modifier flag does not apply to this frame kind")
	case f.Has(FlagPublishIdempotent) && !f.Has(FlagPublishAcked):
		return 0, flagsErr(f, "idempotent without acked")
	case kind != KindPublish && f.Has(FlagEventSkipped) && !f.Has(FlagEventOffsets):
		return 0, flagsErr(f, "skipped without offsets")
	case f.Has(FlagAckDetail) && !f.Has(FlagAckCode):
		return 0, flagsErr(f, "detail without code")
	case f.Has(FlagAckCode) && f.Has(FlagAckOffset):
		return 0, flagsErr(f, "both an error code and a success offset")
	}
	return kind, nil
}

func flagsErr(f Flags, reason string) error {
	return decodeErr("flags", &FlagsError{Flags: f, Reason: reason})
}
