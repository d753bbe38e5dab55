package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"
)

// List describes all backups, oldest first. It checks that their chunks exist but does not read them.
func (r *Repository) List(ctx context.Context) ([]Summary, error) {
	ids, err := r.ids(ctx)
	if err != nil {
		return nil, err
	}
	stored, err := r.listChunks(ctx)
	if err != nil {
		return nil, err
	}
	return r.summarize(ctx, ids, func(m *manifest) error { return stored.check(m.Streams) })
}

// Verify reads every record of one backup, or of all if id is empty. The summaries report the
// backups that cannot be restored, and the error reports a failure of the store.
func (r *Repository) Verify(ctx context.Context, id string) ([]Summary, error) {
	ids, err := r.candidates(ctx, id)
	if err != nil {
		return nil, err
	}
	var verified sync.Map // chunks that need no second read
	return r.summarize(ctx, ids, func(m *manifest) error {
		g, ctx := errgroup.WithContext(ctx)
		g.SetLimit(workers)
		for i := range m.Streams {
			s := &m.Streams[i]
			for j := range s.Shards {
				g.Go(func() error { return shardError(s.Spec.Name, j, r.verifyShard(ctx, &s.Shards[j], &verified)) })
			}
		}
		return g.Wait()
	})
}

func (r *Repository) verifyShard(ctx context.Context, shard *shardBackup, verified *sync.Map) error {
	for _, c := range shard.Chunks {
		if _, done := verified.Load(c); done {
			continue
		}
		records, err := r.readChunk(ctx, c)
		if err != nil {
			return err
		}
		verified.Store(c, true)
		r.Progress(countEvents(records...))
	}
	for _, o := range shard.State {
		if _, err := r.readObject(ctx, o); err != nil {
			return err
		}
	}
	return nil
}

func (r *Repository) summarize(ctx context.Context, ids []string, check func(*manifest) error) ([]Summary, error) {
	summaries := make([]Summary, 0, len(ids))
	for _, id := range slices.Backward(ids) {
		sum := Summary{ID: id}
		m, err := r.manifest(ctx, id)
		if err == nil {
			sum, err = m.summary(), check(m)
		}
		switch {
		case unusable(err):
			sum.Error = err.Error()
		case errors.Is(err, fs.ErrNotExist) && len(ids) > 1: // pruned meanwhile
			continue
		case err != nil:
			return nil, err
		}
		summaries = append(summaries, sum)
	}
	return summaries, nil
}

func shardError(stream fmt.Stringer, shard int, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("stream %s shard %d: %w", stream, shard, err)
}
