package quorum

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/hashicorp/raft"

	"felix.dev/felix/broker/internal/base/lineage"
	"felix.dev/felix/broker/vfs"
)

// maxManifestBytes limits a snapshot's manifest to what one frame can carry on any platform. It is far above the state that
// a broker admits, because earlier releases did not limit the size of producer state.
const maxManifestBytes = 2000 << 20

// A snapshot file contains snapMagic, the header's length (4 bytes), the JSON header, the manifest, and a
// CRC-32C of all preceding bytes. See docs/internals/formats/quorum.md.
var snapMagic = []byte("FLXQSN01")

const (
	snapPrefix = "snapshot-"
	snapSuffix = ".snap"
)

// snapHeader is the Raft metadata of a snapshot.
type snapHeader struct {
	Index         uint64       `json:"index"`
	Term          uint64       `json:"term"`
	Configuration uint64       `json:"configuration_index"`
	Servers       []snapMember `json:"servers"`
	// Terms lists the leader terms of the log up to Index. Earlier releases omit and ignore the field.
	Terms []lineage.Term `json:"terms,omitempty"`
}

type snapMember struct {
	ID    string `json:"id"`
	Voter bool   `json:"voter"`
}

func headerOf(m *raft.SnapshotMeta) snapHeader {
	h := snapHeader{Index: m.Index, Term: m.Term, Configuration: m.ConfigurationIndex}
	for _, s := range m.Configuration.Servers {
		h.Servers = append(h.Servers, snapMember{ID: string(s.ID), Voter: s.Suffrage == raft.Voter})
	}
	return h
}

func (h snapHeader) meta(size int64) *raft.SnapshotMeta {
	m := &raft.SnapshotMeta{
		Version: raft.SnapshotVersionMax, ID: snapName(h.Index, h.Term), Index: h.Index, Term: h.Term,
		ConfigurationIndex: h.Configuration, Size: size,
	}
	for _, s := range h.Servers {
		suffrage := raft.Nonvoter
		if s.Voter {
			suffrage = raft.Voter
		}
		m.Configuration.Servers = append(m.Configuration.Servers,
			raft.Server{ID: raft.ServerID(s.ID), Address: raft.ServerAddress(s.ID), Suffrage: suffrage})
	}
	return m
}

// snapNamePattern matches the results of snapName, but not renamed copies such as backups.
var snapNamePattern = regexp.MustCompile(`^snapshot-\d{20}-\d+\.snap$`)

func snapName(index, term uint64) string {
	return fmt.Sprintf("%s%020d-%d%s", snapPrefix, index, term, snapSuffix)
}

func encodeSnap(h snapHeader, manifest []byte) ([]byte, error) {
	head, err := json.Marshal(h)
	if err != nil {
		return nil, err
	}
	b := make([]byte, 0, len(snapMagic)+8+len(head)+len(manifest))
	b = append(b, snapMagic...)
	b = binary.BigEndian.AppendUint32(b, uint32(len(head)))
	b = append(append(b, head...), manifest...)
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli)), nil
}

var errInvalidSnapshot = errors.New("not a snapshot")

func decodeSnap(b []byte) (snapHeader, []byte, error) {
	var h snapHeader
	body, ok := bytes.CutPrefix(b, snapMagic)
	if !ok || len(body) < 8 {
		return h, nil, errInvalidSnapshot
	}
	if sum := binary.BigEndian.Uint32(b[len(b)-4:]); sum != crc32.Checksum(b[:len(b)-4], castagnoli) {
		return h, nil, fmt.Errorf("%w: checksum mismatch", errInvalidSnapshot)
	}
	n := int64(binary.BigEndian.Uint32(body))
	body = body[4 : len(body)-4]
	if n > int64(len(body)) {
		return h, nil, fmt.Errorf("%w: header of %d bytes", errInvalidSnapshot, n)
	}
	if err := json.Unmarshal(body[:n], &h); err != nil {
		return h, nil, fmt.Errorf("%w: header: %w", errInvalidSnapshot, err)
	}
	if h.Index == 0 || h.Term == 0 || len(h.Servers) == 0 {
		return h, nil, fmt.Errorf("%w: header %s", errInvalidSnapshot, body[:n])
	}
	return h, body[n:], nil
}

// storedSnapshot is the metadata of a snapshot file.
type storedSnapshot struct {
	*raft.SnapshotMeta

	terms []lineage.Term
}

// readSnaps reads the newest snapshot in a directory, and removes older ones and temporary files left by a
// crash. A corrupt snapshot is an error, because the entries that it covers may have been compacted.
func readSnaps(fsys vfs.FS, dir string) (newest *storedSnapshot, manifest []byte, path string, err error) {
	list, err := fsys.ReadDir(dir)
	if err != nil {
		return nil, nil, dir, err
	}
	var names []string // snapshot files, oldest first (ReadDir sorts, and indexes are zero-padded)
	for _, e := range list {
		switch name := e.Name(); {
		case e.IsDir():
		case strings.HasSuffix(name, vfs.TempSuffix):
			if err := fsys.Remove(filepath.Join(dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return nil, nil, dir, err
			}
		case snapNamePattern.MatchString(name):
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return nil, nil, dir, nil
	}
	path = filepath.Join(dir, names[len(names)-1])
	b, err := vfs.ReadFile(fsys, path)
	if err != nil {
		return nil, nil, path, err
	}
	h, manifest, err := decodeSnap(b)
	if err != nil {
		return nil, nil, path, err
	}
	for _, old := range names[:len(names)-1] {
		_ = fsys.Remove(filepath.Join(dir, old)) // the next Open retries a failed removal
	}
	terms := lineage.History{Terms: h.Terms, Last: h.Index}.Prefix(h.Index, h.Term)
	return &storedSnapshot{h.meta(int64(len(manifest))), terms}, manifest, path, nil
}
