package felix

import (
	"cmp"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/internal/cli/clusterops"
	"felix.dev/felix/internal/text/term"
)

func streamTable(scope tenantScope, streams []admin.Stream) *term.Table {
	t := term.NewTable("?TENANT", "STREAM", "DURABILITY", ">SHARDS", ">RECORDS", ">SIZE", ">SUBSCRIBERS", "ON-FULL", "AGE", "?ROLE", "?PROBLEM")
	for _, s := range streams {
		var records, bytes uint64
		readers, problem := 0, s.Mirror.Stopped
		for _, sh := range s.Shards {
			records += retainedOffsets(&sh)
			if s.Spec.Durability == string(catalog.Memory) {
				bytes += uint64(max(sh.TailBytes, 0))
			} else {
				bytes += uint64(max(sh.LogBytes, 0))
			}
			readers += sh.Subscriptions
			if cause := errorOf(&sh); problem == "" && cause != "" {
				problem = fmt.Sprintf("shard %d: %s", sh.Shard, cause)
			}
		}
		partial := clusterops.Partial(s.Shards)
		t.Row(scope.cell(s.Spec.Tenant), formatStream(s.Spec.Namespace, s.Spec.Stream), s.Spec.Durability, len(s.Shards),
			clusterops.Total(records, partial, formatCount), clusterops.Total(bytes, partial, term.Bytes), readers,
			cmp.Or(s.Spec.Queue.OnFull, "default"), formatAge(s.CreatedAt), mirrorRole(s.Mirror), problem)
	}
	return t
}

func retainedOffsets(s *admin.Shard) uint64 {
	return s.NextOffset - min(s.OldestOffset+s.GapOffsets, s.NextOffset)
}

func formatCount(n uint64) string { return strconv.FormatUint(n, 10) }

func describeStream(w io.Writer, s admin.Stream) error {
	about := term.NewTable("STREAM", s.Spec.String())
	about.Row("durability", s.Spec.Durability)
	if role := describeMirrorRole(s.Mirror); role != "" {
		about.Row("role", role)
	}
	about.Row("routing", s.Spec.Routing)
	switch {
	case s.Routed:
		about.Row("routed", "yes; a subscription by key reads only that key's shards")
	case len(s.KeyHashes) > 0:
		about.Row("routed", "no, because "+s.UnroutedCause)
		about.Row("key hashes", strings.Join(s.KeyHashes, ", ")+"; a subscription by key reads only the shards that they select")
	case s.UnroutedCause != "": // earlier releases report neither
		about.Row("routed", "no, because "+s.UnroutedCause+"; a subscription by key reads every shard")
	}
	if s.KeyWarning != "" {
		about.Row("warning", s.KeyWarning)
	}
	if s.PendingShards > 0 {
		about.Row("adding shards", fmt.Sprintf("from %d to %d, once every shard accepts writes; to cancel, update with --shards %[1]d", len(s.Shards), s.PendingShards))
	}
	about.Row("retention", describeRetention(s.Spec.Retention))
	describeStorage(about, &s)
	if s.ShardMaxBytes > 0 {
		about.Row("shard limit", term.Bytes(uint64(s.ShardMaxBytes))+", falling to an equal share as the stream fills")
	}
	about.Row("subscriber queue", describeQueue(s.Spec.Queue))
	about.Row("tail in memory", sizeOrDefault(s.Spec.TailBytes))
	if state := describeStateMemory(s.Shards); state != "" {
		about.Row("state in memory", state)
	}
	if s.Spec.Compression != "" {
		about.Row("compression", s.Spec.Compression)
	}
	if s.Spec.Durability == string(catalog.Durable) {
		about.Row("fsync", describeFsync(s.Spec.Fsync))
	}
	if s.Spec.Durability == string(catalog.Postgres) {
		about.Row("database", fmt.Sprintf("stream %s, connection string in %s", s.Spec.Database.Stream, s.Spec.Database.DSNFile))
	}
	var keyless uint64
	for i := range s.Shards {
		keyless += s.Shards[i].KeylessRecords
	}
	if keyless > 0 {
		about.Row("records without a key", fmt.Sprintf("%d since the shards were opened; subscriptions by key do not receive them", keyless))
	}
	about.Row("created", fmt.Sprintf("%s (%s ago)", s.CreatedAt.Format(time.RFC3339), formatAge(s.CreatedAt)))
	about.Row("incarnation", s.Incarnation)
	if err := about.Write(w); err != nil {
		return err
	}
	shards := term.NewTable(">SHARD", "?GROUP", "?LEADER", "?OWNER", ">OLDEST", ">NEXT", ">RECORDS", ">LOG", ">TAIL", ">SUBSCRIBERS", "?COMPACTION", "?PROBLEM")
	for _, sh := range s.Shards {
		figures := []any{sh.OldestOffset, sh.NextOffset, retainedOffsets(&sh), term.Bytes(max(sh.LogBytes, 0)), term.Bytes(max(sh.TailBytes, 0))}
		if sh.Unreported() {
			figures = []any{"-", "-", clusterops.Unknown, clusterops.Unknown, clusterops.Unknown}
		}
		row := append([]any{sh.Shard, groupOf(&sh), sh.Leader, ownerOf(&sh)}, figures...)
		shards.Row(append(row, sh.Subscriptions, describeCleaning(sh.Compaction), problemOf(&sh))...)
	}
	if _, err := fmt.Fprintln(w); err != nil {
		return err
	}
	return shards.Write(w)
}

// mirrorRole returns the role of a mirrored stream, or "" if it is in production.
func mirrorRole(m admin.Mirror) string {
	switch {
	case m.Promoting:
		return "promoting"
	case m.Demoted:
		return "demoted"
	case m.Standby:
		return "standby"
	case m.Reason == admin.RoleDrill:
		return "drill"
	}
	return ""
}

// describeMirrorRole returns "" for a stream that has never been a standby.
func describeMirrorRole(m admin.Mirror) string {
	switch {
	case m.Promoting:
		return "read-only until its promotion completes; if 'felix mirror promote' was interrupted, repeat it"
	case m.Stopped != "":
		return "read-only standby that has stopped copying: " + m.Stopped
	case m.Demoted && m.Reason == admin.RoleFailover:
		return "read-only; a failover has replaced it"
	case m.Demoted:
		return "read-only; demoted, and not yet following its successor, incarnation " + m.Peer
	case m.Reason == admin.RoleIncomplete:
		return "read-only standby that has not caught up with incarnation " + m.Peer
	case m.Reason == admin.RoleSourceDeleted:
		return "read-only standby of incarnation " + m.Peer + ", which its mirror no longer finds"
	case m.Standby:
		return "read-only standby of incarnation " + m.Peer
	case m.Reason == admin.RoleDrill:
		return "writable for a drill; 'felix mirror drill end' discards its records"
	case m.Forced:
		return "writable; promoted by force"
	case m.Peer != "":
		return "writable; promoted"
	}
	return ""
}

// groupOf returns the number of a shard's Raft group, or "" if the shard is not replicated.
func groupOf(s *admin.Shard) string {
	if s.Group == 0 {
		return ""
	}
	return strconv.FormatUint(uint64(s.Group), 10)
}

// ownerOf returns the owner of an unreplicated shard, with the destination if the shard is being moved.
func ownerOf(s *admin.Shard) string {
	if s.Moving == "" {
		return s.Owner
	}
	return fmt.Sprintf("%s, moving to %s", s.Owner, s.Moving)
}

// errorOf returns the reason why a shard does not work, or "" if there is none. A follower reports the figures of a
// shard without a leader, and no error.
func errorOf(s *admin.Shard) string {
	lacksLeader := s.Group != 0 && s.Leader == ""
	if lacksLeader && s.Error == "" {
		return fmt.Sprintf("Raft group %d has no leader; see 'felix cluster status'", s.Group)
	}
	return s.Error
}

// problemOf returns a shard's error with its underlying cause, or its note if it has no error.
func problemOf(s *admin.Shard) string {
	switch {
	case s.Error == "":
		return cmp.Or(errorOf(s), s.Note)
	case s.Detail == "":
		return s.Error
	}
	return fmt.Sprintf("%s (%s)", s.Error, s.Detail)
}

const brokerDefaultText = "the broker's default"

func describeRetention(r admin.Retention) string {
	if r.Compact {
		return "any size, any age (cleanup.policy=compact)"
	}
	bytes, age := "any size", "any age"
	if r.MaxBytes > 0 {
		bytes = "up to " + term.Bytes(uint64(r.MaxBytes))
	}
	if r.MaxAge > 0 {
		age = "up to " + time.Duration(r.MaxAge).String()
	}
	if r.OnFull == string(catalog.RejectNew) {
		bytes += " (rejects publishes when full)"
	}
	return bytes + ", " + age
}

func describeQueue(q admin.Queue) string {
	entries, bytes, onFull := "default batch limit", "default byte limit", "default"
	if q.Entries > 0 {
		entries = fmt.Sprintf("%d batches", q.Entries)
	}
	if q.Bytes > 0 {
		bytes = term.Bytes(uint64(q.Bytes))
	}
	if q.OnFull != "" {
		onFull = q.OnFull
	}
	return fmt.Sprintf("%s, %s; when full: %s", entries, bytes, onFull)
}

func describeFsync(f admin.Fsync) string {
	switch {
	case f.Mode == "":
		return brokerDefaultText
	case f.Every > 0:
		return fmt.Sprintf("%s, every %s", f.Mode, time.Duration(f.Every))
	}
	return f.Mode
}

func sizeOrDefault(n int64) string {
	if n <= 0 {
		return brokerDefaultText
	}
	return term.Bytes(uint64(n))
}

func formatAge(since time.Time) string {
	if since.IsZero() {
		return "-"
	}
	return term.Duration(max(time.Since(since), 0).Truncate(time.Second))
}
