package seglog

import (
	"errors"
	"syscall"
	"testing"

	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

func TestUnknownFeatureMarkerPreventsOpening(t *testing.T) {
	cfg := Config{FS: faultfs.New(1), Dir: "/log"}
	for _, marked := range []bool{false, true} {
		l, _, err := Open(cfg)
		testkit.Must(t, err)
		if l.Requires(FeatureState) != marked || l.Requires(FeatureMetadata) {
			t.Errorf("state %v and metadata %v, want %v and false", l.Requires(FeatureState), l.Requires(FeatureMetadata), marked)
		}
		testkit.Must(t, errors.Join(l.Require(FeatureState), l.Close()))
	}
	testkit.Must(t, cfg.FS.Rename("/log/18446744073709551615.log", pathIn(cfg.Dir, featureCount.base(), segmentSuffix)))
	if _, _, err := Open(cfg); !errors.Is(err, ErrFormat) {
		t.Errorf("got %v, want ErrFormat", err)
	}
}

// A log that is created on a full disk has no directory. Any write may be the first one after space was freed.
func TestFirstWriteCreatesTheDirectory(t *testing.T) {
	keyed := batch(0, 1, 10)
	records, err := wire.FrameRecords(keyed.Frame)
	testkit.Must(t, err)
	records.Meta = records.Meta.Append(1, wire.Attributes{Keyed: true, Key: []byte("k")})
	keyed.Frame = wire.AppendOffsetFrame(nil, 0, records)

	for name, write := range map[string]func(*Log) error{
		"append":        func(l *Log) error { return l.Append([]Record{batch(0, 1, 10)}) },
		"keyed append":  func(l *Log) error { return l.Append([]Record{keyed}) },
		"logged append": func(l *Log) error { return l.AppendLogged([]Record{keyed}) },
		"require":       func(l *Log) error { return l.Require(FeatureState) },
		"sync":          (*Log).Sync,
		"reset":         func(l *Log) error { return l.Reset(0) },
	} {
		t.Run(name, func(t *testing.T) {
			d := newDisk(t)
			cfg := d.config()
			cfg.Fsync = FsyncManual
			d.fs.Inject(faultfs.Fault{Op: faultfs.OpMkdir, Times: 2, Err: syscall.ENOSPC})
			l, _ := mustOpen(t, cfg)
			if err := write(l); !errors.Is(err, ErrDiskFull) {
				t.Fatalf("on the full disk: got %v, want ErrDiskFull", err)
			}
			testkit.Must(t, write(l))

			reopened, rec := mustOpen(t, d.crash(faultfs.Drop, 1).config())
			if rec.ReadOnly != nil || reopened.Requires(FeatureState) != (name == "require") {
				t.Errorf("after a power failure: state marker %t, %+v", reopened.Requires(FeatureState), rec)
			}
			mustAppend(t, reopened, batch(rec.Next, 1, 10))
		})
	}
}

func TestLinkedStateMarkerIsDurableAndPreventsOpening(t *testing.T) {
	for name, fault := range map[string]faultfs.Fault{
		"linked":      {Op: faultfs.OpOpen, Name: faultfs.HasSuffix(".log.tmp"), Times: -1},
		"no links":    {Op: faultfs.OpLink, Err: syscall.EPERM, Times: -1},
		"failed sync": {Op: faultfs.OpSyncDir, Err: syscall.ENOSPC},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDisk(t)
			l, _ := mustOpen(t, d.config())
			testkit.Must(t, l.Require(FeatureMetadata))
			d.fs.Inject(fault)
			if err := l.Require(FeatureState); (err != nil) != (name == "failed sync") {
				t.Fatalf("Require: got %v, want an error only after a failed sync", err)
			}
			testkit.Must(t, l.Require(FeatureState))
			cfg := d.crash(faultfs.Drop, 1).config()
			testkit.Must(t, cfg.FS.Rename(pathIn(cfg.Dir, FeatureState.base(), segmentSuffix), pathIn(cfg.Dir, featureCount.base(), segmentSuffix)))
			if _, _, err := Open(cfg); !errors.Is(err, ErrFormat) {
				t.Errorf("Open with the marker unknown: got %v, want ErrFormat", err)
			}
		})
	}
}
