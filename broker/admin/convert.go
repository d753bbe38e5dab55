package admin

import (
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/wire"
)

// CatalogName converts n to its catalog form.
func (n Name) CatalogName() catalog.Name {
	return catalog.Name{Tenant: n.Tenant, Namespace: n.Namespace, Stream: n.Stream}
}

func nameOf(n catalog.Name) Name {
	return Name{Tenant: n.Tenant, Namespace: n.Namespace, Stream: n.Stream}
}

// CatalogSpec converts s to its catalog form. It returns an *Error for a value that the catalog cannot represent, and
// leaves all other validation to the catalog.
func (s StreamSpec) CatalogSpec() (catalog.StreamSpec, error) {
	out := catalog.StreamSpec{
		Name: s.CatalogName(), Shards: s.Shards, Durability: catalog.Durability(s.Durability),
		Retention: s.Retention.toCatalog(), Queue: s.Queue.toCatalog(), TailBytes: s.TailBytes, Fsync: s.Fsync.toCatalog(),
		Database: catalog.Database(s.Database), Compression: catalogCompression(s.Compression), Cache: catalog.CacheLimits(s.Cache),
		StorageCompression: catalogCompression(s.StorageCompression), Compaction: s.Compaction.toCatalog(), TopicConfig: s.TopicConfig,
	}
	if s.Routing != "" {
		var r wire.Routing
		if err := r.UnmarshalText([]byte(s.Routing)); err != nil {
			return catalog.StreamSpec{}, invalidRequest("routing %q: want modulo, jump_hash, murmur2 or crc32", s.Routing)
		}
		out.Routing = r
	}
	return out, nil
}

// CatalogOwner converts o to its catalog form.
func (o Owner) CatalogOwner() catalog.Owner { return catalog.Owner(o) }

// CatalogCondition converts c to its catalog form.
func (c StreamCondition) CatalogCondition() catalog.Condition {
	out := catalog.Condition{Incarnation: c.Incarnation, MirrorEpoch: c.MirrorEpoch}
	if c.Compaction != nil {
		out.Compaction = new(c.Compaction.toCatalog())
	}
	if c.Owner != nil {
		out.Owner = new(c.Owner.CatalogOwner())
	}
	return out
}

// SpecOf converts catalog settings to their API form. It leaves Owner unset.
func SpecOf(s catalog.StreamSpec) StreamSpec {
	return StreamSpec{
		Name: nameOf(s.Name), Shards: s.Shards, Durability: string(s.Durability), Routing: s.Routing.String(),
		Retention: Retention{MaxBytes: s.Retention.MaxBytes, MaxAge: Duration(s.Retention.MaxAge), OnFull: string(s.Retention.OnFull), Compact: s.Retention.Compact},
		Queue:     Queue{Entries: s.Queue.Entries, Bytes: s.Queue.Bytes, OnFull: string(s.Queue.OnFull)},
		TailBytes: s.TailBytes,
		Fsync:     Fsync{Mode: string(s.Fsync.Mode), Every: Duration(s.Fsync.Every)},
		Database:  Database(s.Database), Compression: string(s.Compression), Cache: CacheLimits(s.Cache),
		StorageCompression: string(s.StorageCompression), Compaction: compactionOf(s.Compaction), TopicConfig: s.TopicConfig,
	}
}

// SetPlace copies the shard's assignment from the catalog. It leaves Leader unchanged, because the catalog does not
// record Raft leaders.
func (s *Shard) SetPlace(p catalog.ShardPlace) {
	s.Group, s.Owner, s.Moving, s.Pinned = p.Group, p.Owner, p.Moving, p.Pinned
}

// CatalogChange converts c to its catalog form.
func (c StreamChange) CatalogChange() catalog.Change {
	out := catalog.Change{Shards: c.Shards, TailBytes: c.TailBytes, Cache: (*catalog.CacheLimits)(c.Cache), If: c.If.CatalogCondition()}
	if c.Owner != nil {
		out.Owner = new(c.Owner.CatalogOwner())
	}
	if c.Retention != nil {
		out.Retention = new(c.Retention.toCatalog())
	}
	if c.Queue != nil {
		out.Queue = new(c.Queue.toCatalog())
	}
	if c.Compression != nil {
		out.Compression = new(catalogCompression(*c.Compression))
	}
	if c.StorageCompression != nil {
		out.StorageCompression = new(catalogCompression(*c.StorageCompression))
	}
	if c.Compaction != nil {
		out.Compaction = new(c.Compaction.toCatalog())
	}
	if c.Fsync != nil {
		out.Fsync = new(c.Fsync.toCatalog())
	}
	return out
}

// CompressionNone is the default compression of a stream. Brokers omit it from responses.
const CompressionNone = "none"

func catalogCompression(c string) catalog.Compression {
	if c == CompressionNone {
		return catalog.CompressionNone
	}
	return catalog.Compression(c)
}

// DropOldest is the default of Retention.OnFull. Brokers omit it from responses.
const DropOldest = "DropOldest"

func (r Retention) toCatalog() catalog.Retention {
	out := catalog.Retention{MaxBytes: r.MaxBytes, MaxAge: time.Duration(r.MaxAge), OnFull: catalog.WhenFull(r.OnFull), Compact: r.Compact}
	if r.OnFull == DropOldest {
		out.OnFull = catalog.DropOldest
	}
	return out
}

func (c Compaction) toCatalog() catalog.Compaction {
	return catalog.Compaction{
		Enabled: c.Enabled, OptOut: c.OptOut,
		MinLag: time.Duration(c.MinLag), MaxLag: time.Duration(c.MaxLag), TombstoneLifetime: time.Duration(c.TombstoneLifetime),
	}
}

func compactionOf(c catalog.Compaction) Compaction {
	return Compaction{
		Enabled: c.Enabled, OptOut: c.OptOut,
		MinLag: Duration(c.MinLag), MaxLag: Duration(c.MaxLag), TombstoneLifetime: Duration(c.TombstoneLifetime),
	}
}

func (q Queue) toCatalog() catalog.Queue {
	return catalog.Queue{Entries: q.Entries, Bytes: q.Bytes, OnFull: catalog.OnFull(q.OnFull)}
}

func (f Fsync) toCatalog() catalog.Fsync {
	return catalog.Fsync{Mode: catalog.FsyncMode(f.Mode), Every: time.Duration(f.Every)}
}
