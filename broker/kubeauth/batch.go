package kubeauth

import (
	"cmp"
	"context"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker/auth"
)

const (
	// batchConcurrency limits the concurrent reviews for one list of streams. It is well below Config.MaxAsking, so
	// that a long list does not delay the reviews for publishers.
	batchConcurrency = 8
	// maxObjectReviews limits the per-object reviews for one list. Needing more fails with auth.ErrTooManyStreams.
	maxObjectReviews = 256
)

// JudgeStreams implements auth.Judge. It first reviews each namespace as a whole, and reviews individual objects only
// in namespaces that were not allowed.
func (j *authorizer) JudgeStreams(ctx context.Context, action auth.Action, all []auth.Stream) ([]bool, error) {
	decisions := make([]bool, len(all))
	verbs, resource := verbsOf(action), resourceOf(action)
	if len(verbs) == 0 {
		return decisions, nil
	}
	objects := make([]objectName, len(all))
	namespaceAllowed := make(map[string]bool)
	for i, s := range all {
		var err error
		if objects[i], err = j.authenticator.objectFor(ctx, resource, s); err != nil {
			return nil, err
		}
		if objects[i].valid() {
			namespaceAllowed[objects[i].namespace] = false
		}
	}
	var failed error // the objects may have retained results, so a failure is not final
	for namespace := range namespaceAllowed {
		d, err := j.decide(ctx, verbs, resource, namespace, "")
		namespaceAllowed[namespace], failed = d.Allowed, cmp.Or(failed, err)
	}
	perObject := make(map[objectName]*bool)
	for _, o := range objects {
		if o.valid() && !namespaceAllowed[o.namespace] {
			perObject[o] = new(bool)
		}
	}
	if len(perObject) > maxObjectReviews {
		return nil, cmp.Or(failed, auth.ErrTooManyStreams)
	}
	if err := j.reviewObjects(ctx, verbs, resource, perObject); err != nil {
		return nil, err
	}
	for i, o := range objects {
		if allowed, ok := perObject[o]; ok {
			decisions[i] = *allowed
		} else {
			decisions[i] = o.valid() && namespaceAllowed[o.namespace]
		}
	}
	return decisions, nil
}

// reviewObjects reviews each object and stores the decision in the map's value.
func (j *authorizer) reviewObjects(ctx context.Context, verbs []string, resource string, perObject map[objectName]*bool) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(batchConcurrency)
	for o, allowed := range perObject {
		g.Go(func() error {
			d, err := j.decide(ctx, verbs, resource, o.namespace, o.name)
			*allowed = d.Allowed
			return err
		})
	}
	return g.Wait()
}
