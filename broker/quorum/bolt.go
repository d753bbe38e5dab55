package quorum

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"time"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"felix.dev/felix/broker/vfs"
)

// boltState is a StateStore in a raft-boltdb file. The file contains no log entries, so it stays a few pages long.
type boltState struct{ store *raftboltdb.BoltStore }

var errBoltPanic = errors.New("bolt panicked")

func openBolt(path string) (StateStore, error) {
	err := checkBoltFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		err = createBolt(path)
	}
	if err != nil {
		return nil, err
	}
	return openBoltFile(path)
}

// createBolt initializes the file under a temporary name, so a crash leaves no partial file.
func createBolt(path string) error {
	temp := path + vfs.TempSuffix
	if err := os.Remove(temp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	store, err := openBoltFile(temp)
	if err != nil {
		return err
	}
	if err := store.Close(); err != nil {
		return err
	}
	if err := os.Rename(temp, path); err != nil {
		return err
	}
	return vfs.OS.SyncDir(filepath.Dir(path))
}

func openBoltFile(path string) (StateStore, error) {
	var b boltState
	err := catchPanic(func() (err error) {
		b.store, err = raftboltdb.New(raftboltdb.Options{
			Path: path,
			// Persist the free list. Otherwise bolt rebuilds the list in a goroutine of its own, where a panic on a
			// corrupt file would crash the process.
			BoltOptions: &bbolt.Options{Timeout: time.Second, FreelistType: bbolt.FreelistMapType, NoStatistics: true},
		})
		return err
	})
	if err != nil {
		return nil, err
	}
	return b, nil
}

// catchPanic converts a bolt panic, or a memory fault from reading past the end of a truncated file, into an error.
func catchPanic(f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %v", errBoltPanic, p)
		}
	}()
	return f()
}

func (b boltState) Get(key string) (v []byte, err error) {
	err = catchPanic(func() (err error) {
		v, err = b.store.Get([]byte(key))
		return err
	})
	if errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return nil, nil
	}
	return v, err
}

func (b boltState) Set(key string, value []byte) error {
	return catchPanic(func() error { return b.store.Set([]byte(key), value) })
}

func (b boltState) Close() error { return catchPanic(b.store.Close) }

// checkBoltFile validates a file's two meta pages before bolt opens the file, for two reasons. First, bolt maps the
// file using the sizes in those pages. Second, bolt falls back to the older page if the newer is corrupt, which could
// undo a vote. A crash corrupts neither page, because each page's content fits in one sector.
func checkBoltFile(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // a read-only file loses nothing if Close fails
	info, err := f.Stat()
	if err != nil {
		return err
	}
	var head [boltMetaBytes]byte
	if _, err := f.ReadAt(head[:], boltPageHeaderLen); err != nil {
		return fmt.Errorf("%w: the file has %d bytes", errBoltMeta, info.Size())
	}
	page := int64(binary.NativeEndian.Uint32(head[8:]))
	if !validBoltMeta(head[:]) || page < minBoltPage || info.Size() < 4*page || info.Size()%page != 0 {
		return fmt.Errorf("%w: page 0, in a file of %d bytes", errBoltMeta, info.Size())
	}
	if _, err := f.ReadAt(head[:], page+boltPageHeaderLen); err != nil || !validBoltMeta(head[:]) {
		return fmt.Errorf("%w: page 1, in a file of %d bytes", errBoltMeta, info.Size())
	}
	return nil
}

var errBoltMeta = errors.New("corrupt meta page")

const (
	minBoltPage       = 1024
	boltPageHeaderLen = 16
	boltMetaBytes     = 64 // size of bolt's meta struct, whose last 8 bytes are its checksum
)

func validBoltMeta(head []byte) bool {
	sum := fnv.New64a()
	_, _ = sum.Write(head[:boltMetaBytes-8])
	return sum.Sum64() == binary.NativeEndian.Uint64(head[boltMetaBytes-8:])
}
