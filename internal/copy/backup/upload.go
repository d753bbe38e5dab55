package backup

import (
	"context"
	"fmt"

	"felix.dev/felix/internal/copy/adminretry"
	"felix.dev/felix/internal/format/logpage"
)

// upload stores an object unless the target already has an intact copy.
func (c *backupRun) upload(ctx context.Context, data []byte) (object, error) {
	o := object{SHA256: digest(data), Bytes: int64(len(data))}
	if c.stored.isReusable(o) {
		if intact, err := c.isIntact(ctx, o); err != nil || intact {
			return o, err
		}
	}
	return o, c.put(ctx, o, data)
}

// put stores an object and reads it back.
func (c *backupRun) put(ctx context.Context, o object, data []byte) error {
	c.uploaded.Add(o.Bytes)
	if err := c.Store.Put(ctx, o.key(), data); err != nil || c.options.NoVerify {
		return err
	}
	if _, err := c.readObject(ctx, o); err != nil {
		return fmt.Errorf("verify an upload: %w", err)
	}
	return nil
}

// isIntact reads a stored object and reports whether the backup can use it.
func (c *backupRun) isIntact(ctx context.Context, o object) (bool, error) {
	if c.options.NoVerify {
		return true, nil
	}
	_, err := c.readObject(ctx, o)
	if isUnusable(err) {
		adminretry.Noticef(ctx, "copying data again: %v", err)
		return false, nil
	}
	return err == nil, err
}

// reusableChunks returns the leading chunks that are intact or were repaired.
func (w *shardCopy) reusableChunks(ctx context.Context, chunks []chunk) ([]chunk, error) {
	for i, c := range chunks {
		var intact bool
		var err error
		if w.stored.isReusable(c.object) {
			intact, err = w.isIntact(ctx, c.object)
		}
		if err == nil && !intact {
			intact, err = w.repair(ctx, c)
		}
		if err != nil || !intact {
			return chunks[:i], err
		}
	}
	return chunks, nil
}

// repair uploads a chunk again, which also repairs the earlier backups that use it. It returns false if the broker no
// longer has exactly those records.
func (w *shardCopy) repair(ctx context.Context, c chunk) (bool, error) {
	data := []byte(c.header())
	for next := c.First; next < c.Next && int64(len(data)) < c.Bytes; {
		p, err := w.readPage(ctx, next)
		if err != nil || len(p.records) == 0 || p.records[0].Base != next {
			return false, err
		}
		records := recordsBelow(p.records, c.Next)
		data, next = logpage.Append(data, records...), records[len(records)-1].Next()
	}
	if digest(data) != c.SHA256 {
		return false, nil
	}
	return true, w.put(ctx, c.object, data)
}
