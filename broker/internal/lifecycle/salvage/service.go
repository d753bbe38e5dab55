package salvage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/internal/base/statemem"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/backend/local"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/peer"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/wal"
	"felix.dev/felix/internal/base/sleep"
	"felix.dev/felix/internal/format/inventory"
	"felix.dev/felix/internal/format/statelog"
)

const (
	// shardConcurrency limits how many shards are recovered at a time.
	shardConcurrency = 8
	firstRetry       = time.Second
	lastRetry        = 30 * time.Second
)

// Service takes over the lost shards of this broker's earlier instances. Set the exported fields before use.
type Service struct {
	Env     *backend.Env
	Node    string
	Peers   *peer.Transport
	Local   *local.Backend
	Cluster *cluster.Cluster
	// Sync waits until this broker has reconciled its shards with its copy of the catalog.
	Sync func(context.Context) error

	rejected sync.Map // route.Key of each shard that Run has given up
	failures sync.Map // route.Key to the last error of a shard that has not returned
}

// lostShard is a lost shard of this node, with the data directories that have its files.
type lostShard struct {
	entry *catalog.Entry
	index int
	dirs  []string
	// unproven is set if a directory may predate a forced recovery, because it has lost its cluster id.
	unproven bool
}

// origin identifies the instance to which the catalog assigns the shard.
func (k lostShard) origin(clusterID string) string {
	return clusterID + "/" + k.entry.Places[k.index].Instance
}

// Run takes over the lost shards whose files this broker has, and retries until none is left or ctx ends. It calls
// attempted after each round. It ignores directories that appear later, because they may still be being copied.
func (s *Service) Run(ctx context.Context, attempted func()) {
	dirs, err := s.directories()
	if err != nil {
		s.Env.Log.Error("failed to search the quarantine for lost shards; restart the broker to retry", "error", err)
	}
	s.warnAboutMissing(dirs)
	for delays := sleep.Doubling(firstRetry, lastRetry); ; {
		err := s.round(ctx, dirs)
		attempted()
		if err == nil || ctx.Err() != nil {
			return
		}
		s.Env.Log.Warn("this broker has the files of lost shards, but cannot serve them yet; retrying", "error", err)
		if sleep.For(ctx, delays.NextBackOff()) != nil {
			return
		}
	}
}

// CheckDeletable returns an error if the quarantine has the files of a lost shard, unless a forced recovery has ruled
// out its return.
func (s *Service) CheckDeletable() error {
	dirs, err := s.directories()
	if err != nil {
		return err
	}
	for _, k := range s.lost(dirs) {
		if len(k.dirs) == 0 {
			continue
		}
		cause, failed := s.failures.Load(backend.Key(k.entry, k.index))
		if !failed {
			cause = "undrain the broker if it is draining or cordoned, and otherwise restart it"
		}
		return fmt.Errorf("%s has the only copy of shard %d of %s, which has not returned to service (%v); "+
			"to give it up, save it with 'felix export' and delete its stream first", k.dirs[0], k.index, k.entry.Spec.Name, cause)
	}
	return nil
}

// directories returns this broker's data directory, followed by those in its quarantine.
func (s *Service) directories() ([]datadir.Identity, error) {
	earlier, err := datadir.Earlier(s.Env.Volume, s.Env.DataDir)
	return append([]datadir.Identity{datadir.Identify(s.Env.Volume, s.Env.DataDir)}, earlier...), err
}

// lost returns the lost shards of this node.
func (s *Service) lost(dirs []datadir.Identity) (shards []lostShard) {
	st := s.Cluster.State()
	for e := range st.All() {
		for i, p := range e.Places {
			if p.Owner == s.Node && !e.Deleting && st.ShardLost(e, uint32(i)) {
				k := lostShard{entry: e, index: i}
				k.dirs, k.unproven = s.locate(k, st.Cluster(), dirs)
				shards = append(shards, k)
			}
		}
	}
	return shards
}

// pending returns the lost shards that Run takes over.
func (s *Service) pending(dirs []datadir.Identity) []lostShard {
	return slices.DeleteFunc(s.lost(dirs), func(k lostShard) bool {
		_, rejected := s.rejected.Load(backend.Key(k.entry, k.index))
		return rejected || len(k.dirs) == 0
	})
}

// locate returns the data directories that have a lost shard. The files of an interrupted attempt take precedence.
// An unreadable shard directory counts, so that the error is reported and the directory is protected.
func (s *Service) locate(k lostShard, clusterID string, dirs []datadir.Identity) (found []string, unproven bool) {
	for _, id := range dirs {
		dir := datadir.ShardDir(id.Dir, k.entry, k.index)
		if extent, err := seglog.Survey(s.Env.FS, dir); err == nil && extent.Segments == 0 {
			continue
		}
		marker, _ := datadir.ReadTransfer(s.Env.Volume, dir) // an unreadable marker names no origin
		marked := marker.Origin == k.origin(clusterID)
		sameInstance := id.Instance == k.entry.Places[k.index].Instance
		switch {
		case marked && id.Dir == s.Env.DataDir:
			return []string{id.Dir}, false
		case marked, sameInstance && id.WrittenIn(clusterID):
			found = append(found, id.Dir)
		case sameInstance && id.Cluster == "":
			found, unproven = append(found, id.Dir), true
		}
	}
	return found, unproven
}

func (s *Service) warnAboutMissing(dirs []datadir.Identity) {
	var streams names
	for _, k := range s.lost(dirs) {
		if len(k.dirs) == 0 {
			streams.add(k.entry.Spec.Name.String())
		}
	}
	if streams.Count > 0 {
		s.Env.Log.Warn("Durable shards of this broker are on an earlier data directory and are unavailable. If a mount is missing, "+
			"stop the broker and start it on that directory itself, not on a snapshot. Delete these streams only if that directory, a standby and a backup cannot help. "+
			"The shards cannot return after a deletion, a forced promotion or added shards; see docs/operations/returning-volume.md", "streams", streams.String(), "data_dir", s.Env.DataDir)
	}
}

// round makes one attempt for each pending shard, and returns an error if another round is needed.
func (s *Service) round(ctx context.Context, dirs []datadir.Identity) (retry error) {
	pending := s.pending(dirs)
	if len(pending) == 0 {
		return nil
	}
	if self, _ := s.Cluster.State().Broker(s.Node); !self.AcceptsShards() {
		return fmt.Errorf("a draining or cordoned broker cannot receive shards: run 'felix cluster undrain %s'", s.Node)
	}
	if err := s.Sync(ctx); err != nil {
		return err
	}
	byDir := make(map[string][]lostShard)
	for _, k := range pending {
		switch {
		case len(k.dirs) > 1:
			s.reject(k, errors.New("several directories have it; move all but the newest out of the quarantine"))
		case k.unproven:
			s.reject(k, errors.New("the directory's cluster.json is missing or corrupt, so it may predate the cluster's forced recovery"))
		default:
			byDir[k.dirs[0]] = append(byDir[k.dirs[0]], k)
		}
	}
	for dir, shards := range byDir {
		retry = errors.Join(retry, s.takeOverFrom(ctx, dir, shards))
	}
	s.Cluster.Spread(ctx)
	return cmp.Or(retry, s.Sync(ctx))
}

func (s *Service) takeOverFrom(ctx context.Context, dir string, shards []lostShard) error {
	src, err := s.Local.OpenSource(dir)
	if isPermanent(err) {
		for _, k := range shards {
			s.reject(k, err)
		}
		return nil
	}
	if err != nil {
		return fmt.Errorf("open %s: %w", dir, err)
	}
	var g errgroup.Group
	g.SetLimit(shardConcurrency)
	for _, k := range shards {
		g.Go(func() error {
			switch err := s.takeOver(ctx, src, k); {
			case err == nil:
			case isPermanent(err):
				s.reject(k, err)
			default:
				s.failures.Store(backend.Key(k.entry, k.index), err)
				return fmt.Errorf("shard %d of %s in %s: %w", k.index, k.entry.Spec.Name, dir, err)
			}
			return nil
		})
	}
	return errors.Join(g.Wait(), src.Close())
}

// takeOver performs the steps in the package comment.
func (s *Service) takeOver(ctx context.Context, src *local.Source, k lostShard) error {
	if err := context.Cause(ctx); err != nil {
		return err
	}
	e, p := k.entry, k.entry.Places[k.index]
	var found local.Contents
	err := s.Local.FlushLost(ctx, src, e, k.index, func(c local.Contents) error {
		found = c
		latest := cmp.Or(s.Cluster.State().ByIncarnation(e.Incarnation), e) // the recovery can be slow
		if latest.Epochs.Ended != e.Epochs.Ended {
			return errAddingShards
		}
		return checkCurrent(latest, uint32(k.index), found)
	})
	if err != nil {
		return err
	}
	move := catalog.MoveShard{Name: e.Spec.Name, Incarnation: e.Incarnation, Shard: uint32(k.index), Epoch: p.Epoch, To: p.Moving}
	if p.Moving != "" && p.Moving != s.Node {
		if err := s.propose(ctx, catalog.CancelMove{MoveShard: move}); err != nil {
			return err
		}
		move.Epoch++
	}
	if err := s.Local.AdoptLost(src, e, k.index, k.origin(s.Cluster.State().Cluster())); err != nil {
		return err
	}
	move.To = s.Node
	begin := catalog.BeginMove{MoveShard: move}
	if p.Pinned && (p.Cause != catalog.CauseManual || p.Moving == s.Node) { // only a manual move ends with a pin
		begin.Cause = catalog.CauseManual
	}
	if err := s.propose(ctx, begin); err != nil {
		return err
	}
	if err := s.propose(ctx, catalog.FinishMove{MoveShard: move}); err != nil {
		return err
	}
	newest := any("none")
	if found.NewestMicros != 0 {
		newest = time.UnixMicro(found.NewestMicros).UTC()
	}
	s.Env.Log.Warn("a lost shard has returned. If its files are from a snapshot or a backup, it reuses the offsets that were assigned later: "+
		"reset subscribers that are beyond its next offset", "stream", e.Spec.Name.String(), "shard", k.index, "from", k.dirs[0],
		"next_offset", found.Next, "newest_record", newest)
	return nil
}

func (s *Service) propose(ctx context.Context, cmd catalog.Command) error {
	r, err := s.Cluster.Propose(ctx, cmd)
	return cmp.Or(err, r.Err)
}

func (s *Service) reject(k lostShard, cause error) {
	s.rejected.Store(backend.Key(k.entry, k.index), struct{}{})
	s.failures.Store(backend.Key(k.entry, k.index), cause)
	s.Env.Log.Error("a lost shard cannot return to service; remove the cause and restart the broker, "+
		"or save its records with 'felix export --data DIRECTORY STREAM' before you delete anything",
		"stream", k.entry.Spec.Name.String(), "shard", k.index, "directories", k.dirs, "error", cause)
}

var (
	errUnusable     = errors.New("the shard's files cannot be used")
	errAddingShards = errors.New("shards are being added to the stream")
)

// isPermanent reports whether an error will recur until an administrator changes the files.
func isPermanent(err error) bool {
	if err == nil || vfs.IsFull(err) || statemem.NotLoaded(err) {
		return false
	}
	corrupt := errors.As(err, new(*seglog.CorruptionError)) || errors.As(err, new(*wal.CorruptionError))
	missing := errors.As(err, new(*inventory.LossError)) || statelog.Lost(err)
	return corrupt || missing || errors.Is(err, errUnusable) || errors.Is(err, seglog.ErrFormat) || errors.Is(err, syscall.EXDEV)
}

// checkCurrent returns an error if the stream has changed without the lost shard, in a way that its files contradict.
func checkCurrent(e *catalog.Entry, shard uint32, found local.Contents) error {
	if found.Role.Epoch < e.Mirror.Epoch {
		// A forced promotion skips the offsets that the source may have assigned. This shard would reuse them.
		return fmt.Errorf("%w: the stream was promoted or demoted while the shard was lost", errUnusable)
	}
	for _, a := range e.ShardHistory {
		// An addition records the tail 0 for a lost shard, so its records would rank above newer values of their keys.
		// A shard that was really empty has only later records.
		recordedEmpty := int(shard) < len(a.Tails) && a.Tails[shard] == 0
		if recordedEmpty && found.NewestMicros != 0 && found.NewestMicros < a.TimeMicros {
			return fmt.Errorf("%w: shards were added while it was lost, so its records would override newer values", errUnusable)
		}
	}
	if e.Epochs.Sealing {
		return errAddingShards
	}
	return nil
}
