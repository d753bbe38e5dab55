package kubeauth

import (
	"context"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker/auth"
)

const (
	// batchConcurrency limits the concurrent reviews for one list of streams, which leaves most of MaxAsking for
	// publishers.
	atOnce = 8
	// maxObjectReviews limits the per-object reviews for one list of streams.
	maxSingle = 256
)

// JudgeStreams implements auth.Judge. It first reviews each namespace as a whole, and reviews individual objects only
// in namespaces that were denied.
func (j *authorizer) JudgeStreams(ctx context.Context, action auth.Action, all []auth.Stream) ([]bool, error) {
	may := make([]bool, len(all))
	verb, resource := verbOf(action), resourceOf(action)
	if verb == "" {
		return may, nil
	}
	objects := make([]objectName, len(all))
	everywhere := make(map[string]bool)
	for i, s := range all {
		var err error
		if objects[i], err = j.a.object(ctx, resource, s); err != nil {
			return nil, err
		}
		if objects[i].possible() {
			everywhere[objects[i].namespace] = false
		}
	}
	for namespace := range everywhere {
		d, err := j.a.decide(ctx, j.u, verb, resource, namespace, "")
		if err != nil {
			return nil, err
		}
		everywhere[namespace] = d.Allowed
	}
	single := make(map[objectName]*bool)
	for _, o := range objects {
		if o.possible() && !everywhere[o.namespace] {
			single[o] = new(bool)
		}
	}
	if len(single) > maxSingle {
		return nil, auth.ErrTooManyStreams
	}
	if err := j.ask(ctx, verb, resource, single); err != nil {
		return nil, err
	}
	for i, o := range objects {
		if allowed, ok := single[o]; ok {
			may[i] = *allowed
		} else {
			may[i] = o.possible() && everywhere[o.namespace]
		}
	}
	return may, nil
}

// reviewObjects reviews each object and stores the decision in the map's value.
func (j *authorizer) ask(ctx context.Context, verb, resource string, single map[objectName]*bool) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(atOnce)
	for o, allowed := range single {
		g.Go(func() error {
			d, err := j.a.decide(ctx, j.u, verb, resource, o.namespace, o.name)
			*allowed = d.Allowed
			return err
		})
	}
	return g.Wait()
}
