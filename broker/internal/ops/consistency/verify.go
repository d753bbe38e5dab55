package consistency

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/lineage"
	"felix.dev/felix/broker/replica"
)

// A request stops and returns a cursor after maxPageDuration, or after maxPageFindings differences and skipped shards.
const (
	maxPageDuration = 2 * time.Second
	maxPageFindings = 100
)

// shardRange is the part of a shard that remains to be compared. To is 0 until the replicas have reported their
// committed marks. The cursor that a request returns is an encoded shardRange.
type shardRange struct {
	digestRequest

	stream string
}

func compareShards(a, b shardRange) int {
	return cmp.Or(cmp.Compare(a.Incarnation, b.Incarnation), cmp.Compare(a.Shard, b.Shard))
}

// VerifyGroup implements admin.Consistency.
func (s *Service) VerifyGroup(ctx context.Context, group uint32, cursor string) (admin.Verification, error) {
	st := s.cfg.Catalog()
	g, ok := st.Group(group)
	if !ok {
		return admin.Verification{}, &admin.Error{Code: admin.CodeNotFound, Retry: admin.RetryFatal, Message: fmt.Sprintf("the cluster has no group %d", group)}
	}
	shards, err := skipToCursor(shardsOf(st, group), cursor)
	if err != nil {
		return admin.Verification{}, &admin.Error{Code: admin.CodeInvalidRequest, Retry: admin.RetryFatal, Message: "cursor is not from a previous response"}
	}
	v := verification{Service: s, result: admin.Verification{Group: group}}
	for _, m := range g.Members {
		v.nodes = append(v.nodes, m.Node)
	}
	slices.Sort(v.nodes)
	v.compareHistories(ctx)
	err = v.compareRecords(ctx, shards, time.Now().Add(maxPageDuration))
	return v.result, err
}

func shardsOf(st *catalog.State, group uint32) (shards []shardRange) {
	for _, e := range st.List() {
		for i, p := range e.Places {
			if p.Group == group && group != catalog.MetadataGroup && !e.Deleting {
				shards = append(shards, shardRange{digestRequest{Group: group, Incarnation: e.Incarnation, Shard: uint32(i)}, e.Spec.Name.String()})
			}
		}
	}
	slices.SortFunc(shards, compareShards)
	return shards
}

func skipToCursor(shards []shardRange, cursor string) ([]shardRange, error) {
	if cursor == "" {
		return shards, nil
	}
	text, err := base64.RawURLEncoding.DecodeString(cursor)
	if err != nil {
		return nil, err
	}
	var at shardRange
	if err := json.Unmarshal(text, &at); err != nil {
		return nil, err
	}
	i, found := slices.BinarySearchFunc(shards, at, compareShards)
	if found {
		shards[i].From, shards[i].To = at.From, at.To
	}
	return shards[i:], nil
}

type verification struct {
	*Service

	nodes  []string // node ids of the replicas to compare
	result admin.Verification
}

func (v *verification) skip(text string) {
	if !slices.Contains(v.result.Skipped, text) {
		v.result.Skipped = append(v.result.Skipped, text)
	}
}

// callReplicas calls all replicas in parallel. It returns the nodes that responded, and their responses.
func callReplicas[Q, R any](ctx context.Context, v *verification, subject string, call method[Q, R], request Q) (nodes []string, responses []R) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	all, errs := make([]R, len(v.nodes)), make([]error, len(v.nodes))
	var calls sync.WaitGroup
	for i, node := range v.nodes {
		calls.Go(func() { all[i], errs[i] = call(ctx, node, request) })
	}
	calls.Wait()
	for i, node := range v.nodes {
		if errs[i] == nil {
			nodes, responses = append(nodes, node), append(responses, all[i])
		} else {
			v.skip(fmt.Sprintf("%s on %s: %v", subject, node, errs[i]))
		}
	}
	return nodes, responses
}

// compareHistories records conflicting Raft histories, and excludes unreachable replicas from the rest of the request.
func (v *verification) compareHistories(ctx context.Context) {
	var histories []lineage.History
	v.nodes, histories = callReplicas(ctx, v, "replica", func(ctx context.Context, node string, group uint32) (lineage.History, error) {
		b, err := v.history(ctx, node, group)
		if err != nil {
			return lineage.History{}, err
		}
		return lineage.Decode(b)
	}, v.result.Group)
	for i := range histories {
		for k := range i {
			if lineage.Forked(histories[k], histories[i]) {
				v.result.Differences = append(v.result.Differences, fmt.Sprintf("%s and %s have conflicting Raft histories", v.nodes[k], v.nodes[i]))
			}
		}
	}
}

func (v *verification) compareRecords(ctx context.Context, shards []shardRange, until time.Time) error {
	for len(shards) > 0 && ctx.Err() == nil {
		if v.compareNextRange(ctx, &shards[0]) {
			shards = shards[1:]
		}
		if len(shards) > 0 && (time.Now().After(until) || len(v.result.Differences)+len(v.result.Skipped) >= maxPageFindings) {
			text, err := json.Marshal(shards[0])
			v.result.Cursor = base64.RawURLEncoding.EncodeToString(text)
			return err
		}
	}
	return ctx.Err()
}

// compareNextRange compares the next part of a shard, and reports whether the shard is finished.
func (v *verification) compareNextRange(ctx context.Context, r *shardRange) (finished bool) {
	name := fmt.Sprintf("%s shard %d", r.stream, r.Shard)
	nodes, digests := callReplicas(ctx, v, name, v.digest, r.digestRequest)
	oldest, end := uint64(0), uint64(math.MaxUint64)
	for _, d := range digests {
		oldest, end = max(oldest, d.Oldest), min(end, d.End)
	}
	switch {
	case len(nodes) == 0:
		return true
	case r.To == 0:
		r.From, r.To = oldest, end
		if slices.ContainsFunc(digests, func(d replica.Digest) bool { return d.HasState }) {
			v.compareState(ctx, name, r.digestRequest)
		}
	case oldest > r.From: // retention has removed the start of the range
		r.From = oldest
	default:
		r.From = v.compareDigests(name, r, nodes, digests)
	}
	return r.From >= r.To
}

// compareDigests compares the digests that start at r.From, and returns the offset at which to continue.
func (v *verification) compareDigests(name string, r *shardRange, nodes []string, digests []replica.Digest) uint64 {
	nodes, digests, resume := v.equallyCompacted(name, r.From, nodes, digests)
	switch sets := groupByDigest(nodes, digests); {
	case len(sets) > 1:
		v.result.Differences = append(v.result.Differences,
			fmt.Sprintf("%s, offsets %d to %d: records differ between %s", name, r.From, digests[0].Next-1, strings.Join(sets, " and ")))
		return r.To
	case len(sets) == 0 || resume != 0 && digests[0].Next > resume:
		return resume
	}
	v.result.Records += digests[0].Records
	return digests[0].Next
}

func (v *verification) compareState(ctx context.Context, name string, shard digestRequest) {
	nodes, digests := callReplicas(ctx, v, "state of "+name, v.state, shard)
	for i := range digests {
		for k := range i {
			switch equal, ok := digests[k].Compare(digests[i]); {
			case !ok:
				v.result.Skipped = append(v.result.Skipped, fmt.Sprintf("state of %s: %s and %s are too far apart to compare", name, nodes[k], nodes[i]))
			case !equal:
				v.result.Differences = append(v.result.Differences, fmt.Sprintf("%s: state differs between %s and %s", name, nodes[k], nodes[i]))
			}
		}
	}
}

// groupByDigest groups the nodes by digest and returns one string for each group, such as "[a b]".
func groupByDigest(nodes []string, digests []replica.Digest) (sets []string) {
	bySum := map[uint64][]string{}
	for i, d := range digests {
		bySum[d.Sum] = append(bySum[d.Sum], nodes[i])
	}
	for _, set := range bySum {
		sets = append(sets, fmt.Sprint(set))
	}
	slices.Sort(sets)
	return sets
}
