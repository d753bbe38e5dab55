package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"felix.dev/felix/broker/admin"
)

// loadHistory reads the earlier backups of this deployment, newest first, up to the first manifest with a notes
// section. It returns the stream incarnations in those backups that have since been deleted. Unless the backup is full,
// it also sets c.previous from the newest of them.
//
// A backup belongs to this deployment if it shares an incarnation with the streams argument or with a newer backup of
// this deployment. Unusable backups are ignored, so that they cannot block a new backup.
func (c *backupRun) loadHistory(ctx context.Context, streams []admin.Stream, full bool) (deleted []string, _ error) {
	ids, err := c.listIDs(ctx)
	if err != nil || len(streams) == 0 {
		return nil, err
	}
	known := make(map[string]bool, len(streams))
	for i := range streams {
		known[streams[i].Incarnation] = true
	}
	for _, id := range ids {
		var v visitor
		if full || c.previous != nil {
			v.chunk = func(chunk) {}
		}
		m, err := c.readManifest(ctx, id, v)
		if isUnusable(err) || errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		var absent []admin.ShardRef
		shards := make(map[string][]shardBackup, len(m.Streams))
		for i := range m.Streams {
			if s := &m.Streams[i]; known[s.Incarnation] {
				shards[s.Incarnation] = s.Shards
			} else {
				absent = append(absent, admin.ShardRef{Name: s.Spec.Name, Incarnation: s.Incarnation})
			}
		}
		if len(shards) == 0 {
			continue
		}
		if v.chunk == nil {
			c.previous = shards
		}
		for _, ref := range absent {
			known[ref.Incarnation] = true
			gone, err := confirmDeleted(ctx, c.broker, ref)
			if err != nil {
				return nil, err
			}
			if gone {
				deleted = append(deleted, ref.Incarnation)
			}
		}
		if m.notes != nil {
			break
		}
	}
	return deleted, nil
}

// confirmDeleted reports whether a stream is really deleted, as opposed to hidden from the caller's token.
func confirmDeleted(ctx context.Context, b Broker, ref admin.ShardRef) (bool, error) {
	ref.PageVersion = admin.StoredPages
	_, err := retry(ctx, func(ctx context.Context) (admin.LogPage, error) { return b.ReadLog(ctx, ref, 0) })
	if e, ok := errors.AsType[*admin.Error](err); err == nil || ok && e.Retry == admin.RetryFatal {
		return isStreamDeleted(err), nil
	}
	return false, fmt.Errorf("check whether stream %s was deleted: %w", ref.Name, err)
}
