package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker/admin"
)

// CreateOptions configures a backup.
type CreateOptions struct {
	Exclude []admin.Name
	// Full copies every record again instead of reusing stored chunks.
	Full bool
}

// Created is the result of Create.
type Created struct {
	Summary

	UploadedBytes int64 `json:"uploaded_bytes"`
}

type backupRun struct {
	*Repository

	broker   Broker
	stored   chunkIndex               // chunks in the store when the backup started; empty for a full backup
	previous map[string][]shardBackup // shards of the previous backup, by stream incarnation
	uploaded atomic.Int64
}

// Create backs up every stream that the caller can see, except those in o.Exclude. It fails during a prune.
func (r *Repository) Create(ctx context.Context, b Broker, o CreateOptions) (Created, error) {
	now := r.Now().UTC().Truncate(time.Millisecond)
	m := &manifest{ID: now.Format(idTimeLayout) + "-" + strings.ToLower(rand.Text()[:6]), Created: now}
	streams, err := listStreams(ctx, b)
	if err != nil {
		return Created{}, err
	}
	for _, name := range o.Exclude {
		if !slices.ContainsFunc(streams, func(st admin.Stream) bool { return st.Spec.Name == name }) {
			noticef(ctx, "--exclude %s matches no stream", name)
		}
	}
	if m.Streams, err = planBackup(streams, o.Exclude); err != nil {
		return Created{}, err
	}
	m.notes = &notes{Streams: make(map[string]streamNotes, len(m.Streams))}
	for i := range streams {
		if st := &streams[i]; !slices.Contains(o.Exclude, st.Spec.Name) {
			m.notes.Streams[st.Incarnation] = streamNotes{Created: st.CreatedAt, FirstOffset: st.FirstOffset, ShardHistory: st.ShardHistory}
		}
	}
	c := &backupRun{Repository: r, broker: b}
	err = r.withLease(ctx, createLeaseSuffix, pruneLeaseSuffix, func(ctx context.Context, l *lease) (err error) {
		if l.contended {
			return fmt.Errorf("the target is being pruned; try again when that ends, or %s after it was killed", leaseExpiry)
		}
		if !o.Full {
			if c.stored, err = r.listChunks(ctx); err != nil {
				return err
			}
		}
		if m.notes.Deleted, err = c.loadHistory(ctx, streams, o.Full); err != nil {
			return err
		}
		if err := c.copyStreams(ctx, m); err != nil {
			return err
		}
		return c.commit(ctx, m, l)
	})
	if err != nil {
		return Created{}, err
	}
	return Created{Summary: m.summary(), UploadedBytes: c.uploaded.Load()}, nil
}

func planBackup(streams []admin.Stream, exclude []admin.Name) ([]streamBackup, error) {
	plan := make([]streamBackup, 0, len(streams))
	var lost []string
	for i := range streams {
		st := &streams[i]
		if slices.Contains(exclude, st.Spec.Name) {
			continue
		}
		if st.Restore.Pending {
			return nil, fmt.Errorf("the restore of stream %s is incomplete; finish it, delete the stream or use --exclude", st.Spec.Name)
		}
		if slices.ContainsFunc(st.Shards, isLost) {
			lost = append(lost, "--exclude "+st.Spec.String())
		}
		s := streamBackup{Spec: st.Spec, Incarnation: st.Incarnation}
		for j := range st.Shards {
			s.Highest = max(s.Highest, st.Shards[j].NextOffset)
		}
		if hasLog(&s.Spec) {
			s.Shards = make([]shardBackup, s.Spec.Shards)
		}
		plan = append(plan, s)
	}
	if len(lost) > 0 {
		return nil, fmt.Errorf("some streams have shards that were lost with a broker's volume; delete and restore them, or add %s",
			strings.Join(lost, " "))
	}
	return plan, nil
}

// isLost reports whether a shard's only copy is permanently gone. It matches the error text, because brokers have no
// error code for this condition.
func isLost(shard admin.Shard) bool {
	return strings.Contains(shard.Error, "were lost with its broker's volume")
}

// copyStreams copies every shard and records it in m. It removes from m the streams that are deleted during the copy.
func (c *backupRun) copyStreams(ctx context.Context, m *manifest) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(maxWorkers)
	var deleted sync.Map
	for i := range m.Streams {
		s := &m.Streams[i]
		for j := range s.Shards {
			g.Go(func() error {
				w := shardCopy{backupRun: c, ref: admin.ShardRef{Name: s.Spec.Name, Incarnation: s.Incarnation, Shard: uint32(j)}}
				err := w.run(ctx)
				if err == nil && w.hasState {
					err = w.copyState(ctx)
				}
				if isStreamDeleted(err) {
					deleted.Store(s.Incarnation, true)
					return nil
				}
				if _, rejected := errors.AsType[*admin.Error](err); rejected {
					err = fmt.Errorf("%w; to back up the other streams, use --exclude", err)
				}
				s.Shards[j] = w.result
				return shardError(s.Spec.Name, j, err)
			})
		}
	}
	err := g.Wait()
	m.Streams = slices.DeleteFunc(m.Streams, func(s streamBackup) bool {
		_, gone := deleted.Load(s.Incarnation)
		if gone {
			m.notes.Deleted = append(m.notes.Deleted, s.Incarnation)
		}
		return gone
	})
	return err
}

// commit completes the backup by writing its manifest, after checking that the chunks exist and the lease is valid.
func (c *backupRun) commit(ctx context.Context, m *manifest, l *lease) error {
	c.stored, c.previous = chunkIndex{}, nil // free memory for encoding the manifest
	data, err := m.encode()
	if err != nil {
		return fmt.Errorf("encode the manifest: %w", err)
	}
	stored, err := c.listChunks(ctx)
	if err != nil {
		return err
	}
	for i := range m.Streams {
		if err := stored.checkStream(ctx, &m.Streams[i]); err != nil {
			return err
		}
	}
	if err := l.checkValid(); err != nil {
		return err
	}
	c.uploaded.Add(int64(len(data)))
	return c.Store.Put(ctx, manifestKey(m.ID), data)
}
