package sim

import (
	"context"
	"fmt"

	"felix.dev/felix/broker/seglog"
	brokerstream "felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit/simcluster"
)

// storedLog describes one broker's files of the shard.
type storedLog struct {
	seglog.Report

	node               string
	events, compressed int
	files              []string
}

func currentImage(n *simcluster.Node) *faultfs.FS { return n.Disk().Clone(0) }

// scan reads a broker's log from a disk image, and keeps the records for checkReplays. Unlike a client, it reaches replicas
// that cannot become the leader, and knows the compaction point of what it reads.
func (s *storage) scan(n *simcluster.Node, image func(*simcluster.Node) *faultfs.FS) (log storedLog, err error) {
	acknowledged := s.acknowledgedEnd() // a Durable shard can lose later records
	disk := image(n)
	var updates []update
	log.Report, err = seglog.ScanStored(disk, s.shardDir, nil, func(stored seglog.Record) error {
		if stored.Kind != seglog.KindEvents {
			return nil
		}
		if stored.Compressed {
			log.compressed++
		}
		plain, err := stored.Expand()
		if err != nil {
			return err
		}
		f := brokerstream.Frame{Base: plain.Base}
		f.Records, err = wire.FrameRecords(plain.Frame)
		for record := range f.All() {
			updates = append(updates, update{record.Offset, string(record.Key), string(record.Payload)})
		}
		return err
	})
	if err != nil {
		return log, fmt.Errorf("scan the log on %s: %w", n.Name, err)
	}
	r := &replay{reader: fmt.Sprintf("the disk of %s at %s with %+v", n.Name, timestamp(), log.Compaction), from: log.Oldest, end: min(log.Next, acknowledged)}
	r.point, r.atOnce = new(log.Compaction.Point), log.Compaction.Complete(r.end)
	for _, u := range updates {
		if u.offset >= r.from && u.offset < r.end {
			r.updates = append(r.updates, u)
		}
	}
	log.node, log.events = n.Name, len(r.updates)
	entries, err := disk.ReadDir(s.shardDir)
	for _, e := range entries {
		log.files = append(log.files, e.Name())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.replays = append(s.replays, r)
	return log, err
}

// scanReplicas scans the log of every replica. The brokers must be in sync.
func (s *storage) scanReplicas() (logs []storedLog) {
	s.within(syncLimit, "scan the replicas", func(ctx context.Context) error {
		shard, err := s.shard(ctx)
		logs = make([]storedLog, len(shard.Replicas))
		for i := 0; err == nil && i < len(logs); i++ {
			logs[i], err = s.scan(s.c.Node(shard.Replicas[i]), currentImage)
		}
		return err
	})
	return logs
}

// checkSettled returns an error unless the log is compacted up to point, and its size is proportional to the survivors.
func (l *storedLog) checkSettled(point uint64, survivors int) error {
	if l.Problem != nil || l.Compaction.Point != point {
		return fmt.Errorf("log on %s: got problem %+v and %+v, want no problem and point %d", l.node, l.Problem, l.Compaction, point)
	}
	// Any two neighbours fill half a segment, or they are merged. Each has a log file, an index and a state snapshot.
	const otherFiles = 16
	maxBytes, maxFiles := settledBytes(survivors), 3*int(4*l.Bytes/tableSegmentBytes)+otherFiles
	if l.events > survivors || l.Bytes > maxBytes || len(l.files) > maxFiles {
		return fmt.Errorf("log on %s: got %d records, %d bytes and %d files, want at most %d, %d and %d: %q",
			l.node, l.events, l.Bytes, len(l.files), survivors, maxBytes, maxFiles, l.files)
	}
	return nil
}

func settledBytes(survivors int) int64 {
	return int64(survivors*(maxValueBytes+200) + 2*tableSegmentBytes)
}
