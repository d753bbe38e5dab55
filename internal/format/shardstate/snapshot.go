package shardstate

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
)

// docs/internals/formats/state.md specifies the format.
const (
	snapshotMagic     = "FELIXSST"
	snapshotVersion   = 1
	snapshotHeaderLen = len(snapshotMagic) + 2 + 8 + 8
	blockHeaderLen    = 4 + 4
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Snapshot pairs a State with the log position from which its store resumes replay.
type Snapshot struct {
	State *State
	// Position is opaque to this package.
	Position []byte
}

// Encode writes the snapshot, one page at a time.
func (s Snapshot) Encode(w io.Writer) error {
	b := binary.BigEndian.AppendUint16(append(make([]byte, blockHeaderLen), snapshotMagic...), snapshotVersion)
	b = binary.BigEndian.AppendUint64(b, s.State.Revision())
	b = append(binary.BigEndian.AppendUint64(b, s.State.Sum()), s.Position...)
	if err := writeBlock(w, b); err != nil {
		return err
	}
	for cursor, more := "", s.State.Size() > 0; more; more = cursor != "" {
		b, cursor = s.State.Page(b[:blockHeaderLen], cursor)
		if err := writeBlock(w, b); err != nil {
			return err
		}
	}
	return writeBlock(w, b[:blockHeaderLen])
}

// writeBlock fills in the header that b starts with, and writes b.
func writeBlock(w io.Writer, b []byte) error {
	binary.BigEndian.PutUint32(b, uint32(len(b)-blockHeaderLen))
	binary.BigEndian.PutUint32(b[4:], crc32.Checksum(b[blockHeaderLen:], castagnoli))
	_, err := w.Write(b)
	return err
}

// DecodeSnapshot verifies and loads one snapshot. It does not read past the snapshot's end.
func DecodeSnapshot(r io.Reader) (Snapshot, error) { return LoadSnapshot(r, nil) }

// LoadSnapshot is like DecodeSnapshot, but reserves the memory of each page before it loads the page.
func LoadSnapshot(r io.Reader, memory Reserver) (Snapshot, error) {
	batch := new(State).Begin()
	revision, position, err := scanPages(r, func(page []Change) error {
		if err := memory.Reserve(batch.Memory() + (*State)(nil).ChangesGrowth(page)); err != nil {
			return err
		}
		for _, c := range page {
			batch.Load(c)
		}
		return nil
	})
	if err != nil {
		return Snapshot{}, err
	}
	batch.SetRevision(revision)
	return Snapshot{batch.Finish(), position}, nil
}

// ScanSnapshot verifies a snapshot and passes each entry to the visit callback, which must not retain the value.
func ScanSnapshot(r io.Reader, visit func(Change)) (revision uint64, position []byte, err error) {
	return scanPages(r, func(page []Change) error {
		for _, c := range page {
			visit(c)
		}
		return nil
	})
}

func scanPages(r io.Reader, visit func([]Change) error) (revision uint64, position []byte, err error) {
	var header, page bytes.Buffer
	if err := readBlock(r, &header); err != nil {
		return 0, nil, err
	}
	h, ok := bytes.CutPrefix(header.Bytes(), []byte(snapshotMagic))
	if !ok || header.Len() < snapshotHeaderLen {
		return 0, nil, fmt.Errorf("%w: the snapshot has no header", ErrCorrupt)
	}
	if v := binary.BigEndian.Uint16(h); v != snapshotVersion {
		return 0, nil, fmt.Errorf("the state snapshot has version %d, and this release supports version %d", v, snapshotVersion)
	}
	sum := uint64(0)
	for more := true; more; more = page.Len() > 0 {
		if err := readBlock(r, &page); err != nil {
			return 0, nil, err
		}
		changes, err := ParseChanges(page.Bytes())
		if err != nil {
			return 0, nil, err
		}
		for _, c := range changes {
			sum += hashEntry(c.Table, c.Key, c.Entry)
		}
		if err := visit(changes); err != nil {
			return 0, nil, err
		}
	}
	if sum != binary.BigEndian.Uint64(h[10:]) {
		return 0, nil, fmt.Errorf("%w: the snapshot's entries do not match its checksum", ErrCorrupt)
	}
	return binary.BigEndian.Uint64(h[2:]), h[18:], nil
}

func readBlock(r io.Reader, body *bytes.Buffer) error {
	body.Reset()
	var h [blockHeaderLen]byte
	_, err := io.ReadFull(r, h[:])
	if size := binary.BigEndian.Uint32(h[:]); size > MaxPageBytes {
		return fmt.Errorf("%w: the snapshot has a block of %d bytes", ErrCorrupt, size)
	} else if err == nil {
		_, err = io.CopyN(body, r, int64(size))
	}
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return fmt.Errorf("%w: the snapshot is truncated", ErrCorrupt)
	case err == nil && crc32.Checksum(body.Bytes(), castagnoli) != binary.BigEndian.Uint32(h[4:]):
		return fmt.Errorf("%w: a block of the snapshot does not match its checksum", ErrCorrupt)
	}
	return err
}
