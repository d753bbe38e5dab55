package kubeauth

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"log/slog"
	"maps"
	"slices"

	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/metrics"
)

// accessKey identifies a SubjectAccessReview in the cache.
type accessKey struct {
	user                                 [sha256.Size]byte
	verb, resource, namespace, objectKey string
}

// fingerprint hashes a user's identity. It omits the credential ID, which RBAC ignores and which changes with every
// hourly renewal of a projected token.
func fingerprint(u *authenticationv1.UserInfo) [sha256.Size]byte {
	var b []byte
	add := func(s string) { // the length prefix makes field boundaries unambiguous
		b = append(binary.AppendUvarint(b, uint64(len(s))), s...)
	}
	addAll := func(all []string) {
		b = binary.AppendUvarint(b, uint64(len(all)))
		for _, s := range slices.Sorted(slices.Values(all)) {
			add(s)
		}
	}
	add(u.Username)
	add(u.UID)
	addAll(u.Groups)
	for _, key := range slices.Sorted(maps.Keys(u.Extra)) {
		if key != credentialID {
			add(key)
			addAll(u.Extra[key])
		}
	}
	return sha256.Sum256(b)
}

// objectName identifies a FelixStream or FelixCache.
type objectName struct{ namespace, name string }

// maxName is the maximum length of a Kubernetes object name.
const maxName = 253

// valid reports whether an object with this name can exist. An empty name must not be reviewed, because the API server
// would interpret it as all objects.
func (o objectName) valid() bool {
	return o.namespace != "" && o.name != "" && len(o.namespace) <= maxName && len(o.name) <= maxName
}

// objectFor returns the name of a stream's FelixStream, or of a cache's FelixCache.
func (a *Authenticator) objectFor(ctx context.Context, resource string, s auth.Stream) (o objectName, err error) {
	find := a.cfg.Object
	if resource == cacheResource {
		find = a.cfg.CacheObject
	}
	if o.namespace, o.name, err = find(ctx, s.Tenant, s.Namespace, s.Name); err != nil {
		return objectName{}, undecided(ctx, "permission", err)
	}
	return o, nil
}

// authorizer is the auth.Judge of one user.
type authorizer struct {
	authenticator *Authenticator
	user          *user
	credential    *credential
}

// verbsOf returns the RBAC verbs that each grant an action, in the order in which they are reviewed.
func verbsOf(action auth.Action) []string {
	switch action {
	case auth.StreamPublish, auth.CacheWrite:
		return []string{verbPublish}
	case auth.StreamRead, auth.CacheRead:
		return []string{verbSubscribe, verbRead}
	case auth.StreamSubscribe, auth.GroupConsume:
		return []string{verbSubscribe}
	case auth.StreamManage, auth.GroupManage, auth.StreamTrim, auth.CacheManage:
		return []string{verbManage}
	case auth.NodeView, auth.NamespaceManage, auth.TenantManage:
	}
	return nil
}

func resourceOf(action auth.Action) string {
	if action.OnCache() {
		return cacheResource
	}
	return streamResource
}

// JudgeStream implements auth.Judge.
func (j *authorizer) JudgeStream(ctx context.Context, action auth.Action, s auth.Stream) (auth.Decision, error) {
	verbs := verbsOf(action)
	if len(verbs) == 0 {
		return auth.Decision{}, nil
	}
	o, err := j.authenticator.objectFor(ctx, resourceOf(action), s)
	if err != nil || !o.valid() {
		return auth.Decision{}, err
	}
	return j.decide(ctx, verbs, resourceOf(action), o.namespace, o.name)
}

// JudgeTenantRead implements auth.Principal.DecideRevocations. It requires the permission to read every FelixStream in
// the namespace that has the tenant's name.
func (j *authorizer) JudgeTenantRead(ctx context.Context, tenant string) (auth.Decision, error) {
	if tenant == "" || len(tenant) > maxName { // an empty namespace would mean all namespaces
		return auth.Decision{}, nil
	}
	return j.authenticator.decideAny(ctx, j.user, verbsOf(auth.StreamRead), streamResource, tenant, "")
}

// JudgeCluster implements auth.Judge. On the FelixBroker, "get" allows viewing and "manage" also allows changes.
func (j *authorizer) JudgeCluster(ctx context.Context, change bool) (auth.Decision, error) {
	c := &j.authenticator.cfg
	if c.Broker == "" {
		return auth.Decision{}, nil
	}
	verbs := []string{verbGet, verbManage}
	if change {
		verbs = []string{verbManage}
	}
	return j.decide(ctx, verbs, brokerResource, c.BrokerNamespace, c.Broker)
}

// decideAny returns whether any of the verbs is allowed. It starts with a verb that was allowed before, so a user with
// only a later verb does not depend on reviews of the earlier ones. An empty object means the whole namespace.
func (a *Authenticator) decideAny(ctx context.Context, u *user, verbs []string, resource, namespace, object string) (d auth.Decision, err error) {
	keyOf := func(verb string) accessKey {
		return accessKey{user: u.id, verb: verb, resource: resource, namespace: namespace, objectKey: object}
	}
	first := 1 + slices.IndexFunc(verbs[1:], func(verb string) bool { return a.access.wasAllowed(keyOf(verb)) })
	var inconclusive error
	for i := range verbs {
		switch d, err = a.decide(ctx, u, keyOf(verbs[(first+i)%len(verbs)])); {
		case errors.Is(err, errInconclusive): // the API server responds, and may allow another verb
			inconclusive = err
		case err != nil, d.Allowed:
			return d, err
		}
	}
	return d, inconclusive
}

// decide returns the cached or reviewed decision for one permission. If neither is available, a retained permission on
// the whole namespace applies.
func (a *Authenticator) decide(ctx context.Context, u *user, key accessKey) (auth.Decision, error) {
	result := a.access.get(ctx, key, func(ctx context.Context, queue *reviewQueue) reviewResult[struct{}] {
		return a.reviewAccess(ctx, queue, u, &key)
	})
	if result.err == nil {
		return auth.Decision{Allowed: result.allowed, Until: result.until}, nil
	}
	whole := key
	if whole.objectKey = ""; whole != key && a.access.wasAllowed(whole) {
		if d, err := a.decide(ctx, u, whole); err == nil && d.Allowed {
			return d, nil
		}
	}
	return auth.Decision{}, undecided(ctx, "permission", result.err)
}

func (a *Authenticator) reviewAccess(ctx context.Context, queue *reviewQueue, u *user, k *accessKey) reviewResult[struct{}] {
	var status authorizationv1.SubjectAccessReviewStatus
	err := a.sendReview(ctx, queue, "access", func(ctx context.Context) (err error) {
		status, err = a.cfg.Reviews.Access(ctx, authorizationv1.SubjectAccessReviewSpec{
			User: u.info.Username, UID: u.info.UID, Groups: u.info.Groups, Extra: extraOf(u.info.Extra),
			ResourceAttributes: &authorizationv1.ResourceAttributes{
				Group: group, Version: "*", Resource: k.resource, Verb: k.verb, Namespace: k.namespace, Name: k.objectKey,
			},
		})
		if err != nil {
			return err
		}
		if persistent, err := a.access.checkConclusive(*k, accessFailure(&status)); !persistent {
			return err
		}
		return nil
	})
	count := a.cfg.Metrics.Access
	now := a.cfg.Now()
	switch {
	case err != nil:
		count.With(metrics.ReviewFailed).Inc()
		return reviewResult[struct{}]{err: err}
	case !status.Allowed || status.Denied:
		count.With(metrics.ReviewDenied).Inc()
		// Per-object reviews follow a namespace-wide denial, and a review without a user rejects no request.
		if k.objectKey != "" && u.info.Username != "" {
			a.cfg.Log.Info("permission denied by Kubernetes", slog.String("user", u.info.Username), slog.String("verb", k.verb),
				slog.String("resource", k.resource+"."+group), slog.String("namespace", k.namespace), slog.String("name", k.objectKey),
				slog.String("detail", status.Reason+status.EvaluationError))
		}
		return reviewResult[struct{}]{until: now.Add(a.cfg.DenyFor)}
	}
	count.With(metrics.ReviewAllowed).Inc()
	return reviewResult[struct{}]{allowed: true, account: u.account(), until: now.Add(a.cfg.AllowFor)}
}

func extraOf(in map[string]authenticationv1.ExtraValue) map[string]authorizationv1.ExtraValue {
	if len(in) == 0 {
		return nil
	}
	out := make(map[string]authorizationv1.ExtraValue, len(in))
	for k, v := range in {
		out[k] = authorizationv1.ExtraValue(v)
	}
	return out
}
