package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/logpage"
)

// The fetch protocol, with big-endian integers. Peers run the same or adjacent releases, so it has a
// version byte and no negotiation.
//
//	request   u8 version, u32 group, 16 bytes incarnation, u32 shard, u64 from, u32 max bytes
//	response  u8 status, u64 oldest, u64 next, u32 records, u32 bytes, u32 CRC-32C of the bytes
//	          with statusStored: u64 point, u64 cleaned, u64 purged, u64 swept
//	          per record: u8 kind, u8 flags (1: producer, 2: compressed), u32 count, u64 base, i64 time,
//	          u32 length, with flag 1: u64 producer, u64 sequence; the frame
const (
	fetchVersion    = 1
	stateVersion    = 2 // the version byte of a request for a shard's state instead of its records
	requestLen      = 1 + 4 + keyLen + 8 + 4
	responseLen     = 1 + 8 + 8 + 4 + 4 + 4
	recordHeaderLen = 1 + 1 + 4 + 8 + 8 + 4
	maxFetchBytes   = 4 << 20
	// maxFetchResponseBytes is the maximum response size. A single record can exceed the requested size.
	maxFetchResponseBytes = maxFetchBytes + recordHeaderLen + producerFieldsLen + wire.HeaderLen + wire.MaxPayload

	statusOK         = 0
	statusNoGroup    = 1 // the group is not available; try another broker
	statusNoShard    = 2 // the shard is not open; the next field is the responder's applied index
	statusTooOld     = 3 // the offset was trimmed; the oldest field is the responder's oldest offset
	statusUnreadable = 4 // the responder cannot read the data; try another broker
	// statusStored replaces statusOK on the wire if the page is not plain. Only a finalized cluster has such logs, so
	// the request needs no new version.
	statusStored = 5
)

var errFetchProtocol = errors.New("replica: fetch: protocol violation")

type fetchRequest struct {
	group      uint32
	key        ShardKey
	from       uint64
	maxBytes   uint32
	wantsState bool
}

func (q *fetchRequest) append(b []byte) ([]byte, error) {
	inc, err := q.key.incarnation()
	if err != nil {
		return nil, err
	}
	version := byte(fetchVersion)
	if q.wantsState {
		version = stateVersion
	}
	b = binary.BigEndian.AppendUint32(append(b, version), q.group)
	b = binary.BigEndian.AppendUint32(append(b, inc[:]...), q.key.Shard)
	b = binary.BigEndian.AppendUint64(b, q.from)
	return binary.BigEndian.AppendUint32(b, q.maxBytes), nil
}

func readRequest(in io.Reader) (fetchRequest, error) {
	var b [requestLen]byte
	if _, err := io.ReadFull(in, b[:]); err != nil {
		return fetchRequest{}, err
	}
	if b[0] != fetchVersion && b[0] != stateVersion {
		return fetchRequest{}, fmt.Errorf("%w: version %d", errFetchProtocol, b[0])
	}
	r := newReader(b[1:])
	q := fetchRequest{group: r.Fixed32(), wantsState: b[0] == stateVersion}
	q.key, q.from, q.maxBytes = r.key(), r.Fixed64(), min(r.Fixed32(), maxFetchBytes)
	return q, nil
}

type page struct {
	status       byte
	oldest, next uint64
	records      []seglog.Record
	marks        seglog.CompactionMarks
}

// plain reports whether every release can read the page.
func (p *page) plain() bool {
	return p.marks == seglog.CompactionMarks{} && logpage.Plain(p.records...)
}

func (p *page) append(b []byte) []byte {
	status := p.status
	if status == statusOK && !p.plain() {
		status = statusStored
	}
	b = append(b, status)
	b = binary.BigEndian.AppendUint64(b, p.oldest)
	b = binary.BigEndian.AppendUint64(b, p.next)
	b = binary.BigEndian.AppendUint32(b, uint32(len(p.records)))
	at := len(b)
	b = append(b, 0, 0, 0, 0, 0, 0, 0, 0)
	body := len(b)
	if status == statusStored {
		for _, v := range [...]uint64{p.marks.Point, p.marks.Cleaned, p.marks.Purged, p.marks.Swept} {
			b = binary.BigEndian.AppendUint64(b, v)
		}
	}
	b = logpage.Append(b, p.records...)
	binary.BigEndian.PutUint32(b[at:], uint32(len(b)-body))
	binary.BigEndian.PutUint32(b[at+4:], crc32.Checksum(b[body:], castagnoli))
	return b
}

// readPage reads a response into buf, or into a new buffer if buf is too small. The records alias the returned buffer.
func readPage(in io.Reader, buf []byte) (page, []byte, error) {
	var head [responseLen]byte
	if _, err := io.ReadFull(in, head[:]); err != nil {
		return page{}, buf, err
	}
	r := newReader(head[:])
	p := page{status: r.Byte(), oldest: r.Fixed64(), next: r.Fixed64()}
	n, size, sum := r.Fixed32(), r.Fixed32(), r.Fixed32()
	if size > maxFetchResponseBytes || uint64(n)*recordHeaderLen > uint64(size) {
		return page{}, buf, fmt.Errorf("%w: %d records in %d bytes", errFetchProtocol, n, size)
	}
	if cap(buf) < int(size) {
		buf = make([]byte, size)
	}
	buf = buf[:size]
	if _, err := io.ReadFull(in, buf); err != nil {
		return page{}, buf, err
	}
	if crc32.Checksum(buf, castagnoli) != sum {
		return page{}, buf, fmt.Errorf("%w: checksum does not match", errFetchProtocol)
	}
	r = newReader(buf)
	if p.status == statusStored {
		p.status = statusOK
		p.marks = seglog.CompactionMarks{Point: r.Fixed64(), Cleaned: r.Fixed64(), Purged: r.Fixed64(), Swept: r.Fixed64()}
	}
	var err error
	if p.records, err = logpage.Split(r.Rest); err != nil {
		return page{}, buf, fmt.Errorf("%w: %w", errFetchProtocol, err)
	}
	if r.Failed || len(p.records) != int(n) {
		return page{}, buf, fmt.Errorf("%w: the page does not contain %d records", errFetchProtocol, n)
	}
	return p, buf, nil
}
