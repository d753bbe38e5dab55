package backup

import (
	"math"

	"felix.dev/felix/broker/catalog"
)

// mergeRetention sets the retention of a stream that is merged with its earlier backup, so that it removes no record that
// the stream had at the restore time.
func (s *restoreSource) mergeRetention(before *restoreSource) {
	a, b := &s.Spec.Retention, before.Spec.Retention
	rejected := b.OnFull == string(catalog.RejectNew) // such a stream can be above its limit
	if a.MaxBytes != b.MaxBytes || a.MaxAge != b.MaxAge || rejected && a.OnFull != b.OnFull {
		a.MaxBytes, a.MaxAge = higherLimit(a.MaxBytes, b.MaxBytes), higherLimit(a.MaxAge, b.MaxAge)
		if a.MaxBytes == b.MaxBytes || rejected && a.MaxBytes != 0 {
			a.OnFull = b.OnFull
		}
		s.warnf("its retention differs between backups %s and %s, so the higher limits were restored", before.backup, s.backup)
	}
	// With unequal shares, one shard may have used the space that a trim freed in another.
	if s.undoesTrim && s.LargestShardBytes > 0 && s.Spec.Shards > 1 && a.MaxBytes != 0 && a.OnFull != string(catalog.RejectNew) {
		a.MaxBytes += min(b.MaxBytes, math.MaxInt64-a.MaxBytes)
		s.warnf("its size limit was raised to %d bytes, so that the records of undone trims displace no others", a.MaxBytes)
	}
}

// warnOversized warns if the records in a backup of an earlier release exceed the stream's size limit. Those releases
// expand the compressed batches of Kafka producers.
func (p *streamRestore) warnOversized() {
	var size int64
	for i := range p.Shards {
		for _, c := range p.Shards[i].Chunks {
			if c.First >= p.Shards[i].First {
				size += c.Bytes
			}
		}
	}
	if r := p.request.Spec.Retention; p.cutTime.IsZero() && r.MaxBytes > 0 && size > r.MaxBytes && r.OnFull != string(catalog.RejectNew) {
		p.warnf("backup %s has %d bytes of uncompressed records, so the size limit of %d discards the oldest; to keep them, restore with --no-retention",
			p.backup, size, r.MaxBytes)
	}
}

// higherLimit returns the less restrictive of two limits. Zero is no limit.
func higherLimit[T ~int64](a, b T) T {
	if a == 0 || b == 0 {
		return 0
	}
	return max(a, b)
}
