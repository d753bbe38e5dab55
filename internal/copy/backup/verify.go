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

// List describes all backups, oldest first. It checks that their chunks exist and are not archived.
func (r *Repository) List(ctx context.Context) ([]Summary, error) {
	ids, err := r.listIDs(ctx)
	if err != nil {
		return nil, err
	}
	stored, err := r.listChunks(ctx)
	if err != nil {
		return nil, err
	}
	return summarize(ids, func(id string) (Summary, error) {
		var problem, streamProblem error
		sum, names := Summary{ID: id}, make(map[string]string)
		m, err := r.readManifest(ctx, id, visitor{
			reset: func() { sum, names, problem, streamProblem = Summary{ID: id}, make(map[string]string), nil, nil },
			chunk: func(c chunk) {
				if sum.add(c); problem == nil {
					problem = stored.checkObject(ctx, c.object)
				}
			},
			stream: func(s *streamBackup) {
				names[s.Incarnation] = s.Spec.String()
				if sum.Streams++; problem != nil && streamProblem == nil {
					streamProblem = fmt.Errorf("stream %s: %w", s.Spec.Name, problem)
				}
			},
		})
		if err != nil {
			return Summary{ID: id}, err
		}
		sum.finish(m, names)
		return sum, streamProblem
	})
}

// Verify reads every record of one backup, or of all backups if id is empty. The summaries report the backups that
// cannot be restored, and the error reports a failure of the store.
func (r *Repository) Verify(ctx context.Context, id string) ([]Summary, error) {
	ids, err := r.selectIDs(ctx, id)
	if err != nil {
		return nil, err
	}
	var verified sync.Map // chunks that were already verified as part of another backup
	return summarize(ids, func(id string) (Summary, error) {
		m, err := r.readManifest(ctx, id, visitor{})
		if err != nil {
			return Summary{ID: id}, err
		}
		g, ctx := errgroup.WithContext(ctx)
		g.SetLimit(maxWorkers)
		for i := range m.Streams {
			s := &m.Streams[i]
			for j := range s.Shards {
				g.Go(func() error { return shardError(s.Spec.Name, j, r.verifyShard(ctx, &s.Shards[j], &verified)) })
			}
		}
		return m.summary(), g.Wait()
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

func summarize(ids []string, check func(id string) (Summary, error)) ([]Summary, error) {
	summaries := make([]Summary, 0, len(ids))
	for _, id := range slices.Backward(ids) {
		sum, err := check(id)
		switch {
		case isUnusable(err):
			sum.Error = err.Error()
		case errors.Is(err, fs.ErrNotExist) && len(ids) > 1: // the backup was pruned after it was listed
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
