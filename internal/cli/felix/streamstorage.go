package felix

import (
	"cmp"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/internal/cli/clusterops"
	"felix.dev/felix/internal/text/term"
)

const (
	flagStorageCodec      = "storage-compression"
	flagCompaction        = "compaction"
	flagMinLag            = "compaction-min-lag"
	flagMaxLag            = "compaction-max-lag"
	flagTombstoneLifetime = "tombstone-lifetime"
)

// storageFlags contains the flags for storage compression and compaction.
type storageFlags struct {
	set        *pflag.FlagSet
	codec      enumFlag
	compaction admin.Compaction
}

func (s *storageFlags) register(cmd *cobra.Command, create bool) {
	s.set, s.codec = cmd.Flags(), newEnumFlag(admin.CompressionNone, string(catalog.CompressionZstd))
	if !create {
		s.codec.value = ""
	}
	c := &s.compaction
	s.codec.register(cmd, flagStorageCodec, "", "compression of new batches for replication and storage")
	s.set.BoolVar(&c.Enabled, flagCompaction, false, "permanently remove records that a later record with the same key supersedes")
	s.set.DurationVar((*time.Duration)(&c.MinLag), flagMinLag, 0, "age below which a record is not compacted")
	s.set.DurationVar((*time.Duration)(&c.MaxLag), flagMaxLag, 0, "age at which a record is due for compaction; 0 waits until enough of the log is new")
	s.set.DurationVar((*time.Duration)(&c.TombstoneLifetime), flagTombstoneLifetime, 0, "time that a tombstone remains after compaction reaches it; 0 means 24h")
}

// warnings reports settings of a new stream that suggest compaction, but do not enable it.
func (s *storageFlags) warnings(spec *admin.StreamSpec) []string {
	if s.set.Changed(flagCompaction) || !spec.Retention.Compact && spec.Compaction == (admin.Compaction{}) {
		return nil
	}
	return []string{"superseded records are not removed without --" + flagCompaction}
}

// describeStorage adds the rows about storage compression and compaction that apply to a stream.
func describeStorage(about *term.Table, s *admin.Stream) {
	var stored, expanded int64
	for i := range s.Shards {
		stored += s.Shards[i].LogBytes
		expanded += cmp.Or(s.Shards[i].ExpandedBytes, s.Shards[i].LogBytes)
	}
	if s.Spec.StorageCompression != "" || expanded != stored {
		partial := clusterops.Partial(s.Shards)
		about.Row("storage compression", fmt.Sprintf("%s; %s stored, %s expanded", cmp.Or(s.Spec.StorageCompression, "as published"),
			clusterops.Total(uint64(stored), partial, term.Bytes), clusterops.Total(uint64(expanded), partial, term.Bytes)))
	}
	switch c := s.Spec.Compaction; {
	case c.Enabled:
		maxLag := "none"
		if c.MaxLag > 0 {
			maxLag = time.Duration(c.MaxLag).String()
		}
		about.Row("compaction", fmt.Sprintf("minimum lag %s, maximum lag %s, tombstone lifetime %s; RECORDS includes removed records",
			time.Duration(c.MinLag), maxLag, time.Duration(c.TombstoneLifetime)))
	case s.Spec.Retention.Compact || c != admin.Compaction{}:
		about.Row("compaction", "off; to remove superseded records, update with --compaction")
	}
}

// describeCleaning returns a shard's progress, or "" if the broker reports none.
func describeCleaning(c admin.ShardCompaction) string {
	if c.State == "" {
		return ""
	}
	if c.State == "paused" {
		return fmt.Sprintf("paused at %d, %s pending (%s)", c.CleanedOffset, term.Bytes(uint64(c.PendingBytes)), c.Detail)
	}
	if c.State == "idle" && c.Detail != "" {
		c.State = "failing"
	}
	text := fmt.Sprintf("%s at %d, %s pending, %s freed", c.State, c.CleanedOffset, term.Bytes(uint64(c.PendingBytes)), term.Bytes(uint64(max(c.RemovedBytes, 0))))
	if c.Detail != "" {
		text += " (" + c.Detail + ")"
	}
	return text
}
