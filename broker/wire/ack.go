package wire

import "encoding/binary"

// Ack is the binary response to a publish that has FlagPublishAcked.
type Ack struct {
	OK        bool
	RequestID uint64
	Message   string // the error text; empty when OK

	HasCode bool // Code and Retry are present; only for a failed publish
	Code    Code
	Retry   Retry

	HasDetail    bool   // Reason and RetryAfterMS are present; requires HasCode
	Reason       string // refines Code; empty if there is no reason
	RetryAfterMS uint64 // suggested retry delay, or 0 if there is none

	HasOwner             bool // the batch was forwarded to the shard owner that the next fields describe
	OwnerNode, OwnerAddr string
	Generation           uint64

	HasOffset bool   // Offset is present; only for a successful publish
	Offset    uint64 // the first record's offset; record i is at Offset+i

	// Duplicates lists the records that were not stored, if HasOffset is set. Offset then applies to the other records.
	Duplicates EncodedDuplicates
}

// DecodeAck decodes the payload of an ack frame. It preserves an unknown code, and maps an unknown retry class to
// RetryFatal.
func DecodeAck(f Flags, payload []byte) (Ack, error) {
	kind, err := f.Kind()
	if err != nil {
		return Ack{}, err
	}
	if kind != KindAck {
		return Ack{}, flagsErr(f, "not an ack frame")
	}
	c := cursor{b: payload}
	status := c.u8("status")
	a := Ack{OK: status == 0, RequestID: c.u64("request id"), Message: string(c.text16("message"))}
	switch {
	case c.invalidField == "" && status > 1:
		c.invalidField = "status"
	case a.OK && f.Has(FlagAckCode):
		return Ack{}, malformed("ack", "code on a successful ack")
	case !a.OK && f.Has(FlagAckOffset):
		return Ack{}, malformed("ack", "offset on a failed ack")
	}
	if f.Has(FlagAckCode) {
		a.HasCode = true
		a.Code = Code(c.u16("code"))
		if a.Retry = Retry(c.u8("retry")); !a.Retry.valid() {
			a.Retry = RetryFatal
		}
	}
	if f.Has(FlagAckDetail) {
		a.HasDetail = true
		a.Reason = string(c.text16("reason"))
		a.RetryAfterMS = c.u64("retry after")
	}
	if f.Has(FlagAckOwner) {
		a.HasOwner = true
		a.OwnerNode = string(c.text16("owner node"))
		a.OwnerAddr = string(c.text16("owner address"))
		a.Generation = c.u64("generation")
	}
	if f.Has(FlagAckOffset) {
		a.HasOffset = true
		a.Offset = c.u64("offset")
	}
	if f.Has(FlagAckDuplicates) {
		a.Duplicates = EncodedDuplicates(c.b)
		c.readDuplicates()
	}
	if c.invalidField != "" {
		return Ack{}, malformed("ack", "bad "+c.invalidField)
	}
	if len(c.b) != 0 {
		return Ack{}, malformed("ack", "bytes left over")
	}
	return a, nil
}

// AppendAck appends a complete frame. It omits the code and detail of a success and the offset of a failure. It
// truncates strings to 65535 bytes.
func AppendAck(dst []byte, a *Ack) []byte {
	const maxText = 1<<16 - 1
	f := FlagAck
	message, node, addr, reason := truncateUTF8(a.Message, maxText), "", "", ""
	n := 11 + len(message)
	if !a.OK && a.HasCode {
		f |= FlagAckCode
		n += 3
		if a.HasDetail {
			f |= FlagAckDetail
			reason = truncateUTF8(a.Reason, maxText)
			n += 10 + len(reason)
		}
	}
	if a.HasOwner {
		f |= FlagAckOwner
		node, addr = truncateUTF8(a.OwnerNode, maxText), truncateUTF8(a.OwnerAddr, maxText)
		n += 12 + len(node) + len(addr)
	}
	if a.OK && a.HasOffset {
		f |= FlagAckOffset
		n += 8 + len(a.Duplicates)
		if a.Duplicates != "" {
			f |= FlagAckDuplicates
		}
	}
	dst = AppendHeader(dst, f, n)
	status := byte(1)
	if a.OK {
		status = 0
	}
	dst = append(dst, status)
	dst = binary.BigEndian.AppendUint64(dst, a.RequestID)
	dst = append16(dst, message)
	if f.Has(FlagAckCode) {
		dst = binary.BigEndian.AppendUint16(dst, uint16(a.Code))
		dst = append(dst, byte(a.Retry))
	}
	if f.Has(FlagAckDetail) {
		dst = append16(dst, reason)
		dst = binary.BigEndian.AppendUint64(dst, a.RetryAfterMS)
	}
	if f.Has(FlagAckOwner) {
		dst = append16(dst, node)
		dst = append16(dst, addr)
		dst = binary.BigEndian.AppendUint64(dst, a.Generation)
	}
	if f.Has(FlagAckOffset) {
		dst = append(binary.BigEndian.AppendUint64(dst, a.Offset), a.Duplicates...)
	}
	return dst
}
