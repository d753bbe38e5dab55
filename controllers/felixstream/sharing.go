package felixstream

import (
	"context"
	"fmt"
	"slices"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/status"
)

// A FelixStream is shared if its FelixBroker is in another namespace. The operator has every permission on those
// brokers, so it must enforce what they would enforce for the namespace's own clients: the grant and the tenant.

const (
	// How long the result of a grant's review is reused. No watch reports a changed RoleBinding.
	grantedTTL, notGrantedTTL = 30 * time.Second, 3 * time.Second
	// maxGrants limits the cached results, because anyone who can create a FelixStream chooses their keys.
	maxGrants = 4096
)

// grantKey identifies the permission of a namespace to use a FelixBroker.
type grantKey struct {
	broker    types.NamespacedName
	namespace string
}

func isShared(s *v1alpha1.FelixStream) bool { return brokerKey(s).Namespace != s.Namespace }

// readSharing returns why a FelixStream may not use its FelixBroker, or nil. It does not read the FelixBroker, so a
// namespace without the grant learns nothing about it.
func (r *Reconciler) readSharing(ctx context.Context, s *v1alpha1.FelixStream) (*status.StreamProblem, error) {
	if !isShared(s) {
		return nil, nil
	}
	if problem := checkSharedSpec(s, *r.cfg.Namespaces); problem != nil {
		return problem, nil
	}
	if s.DeletionTimestamp != nil && s.Status.StreamID != "" { // a deletion removes only the stream that this object owns
		return nil, nil
	}
	key := grantKey{brokerKey(s), s.Namespace}
	cached, _ := r.grants.Get(key)
	if denial, ok := cached.(*status.StreamProblem); ok {
		return denial, nil
	}
	denial, err := r.reviewGrant(ctx, key)
	switch {
	case err != nil:
		return nil, err
	case denial != nil:
		r.grants.Add(key, denial, notGrantedTTL)
	default:
		r.grants.Add(key, denial, grantedTTL)
	}
	return denial, nil
}

// checkSharedSpec returns why no grant could allow a shared FelixStream, or nil. An empty watched means all namespaces.
func checkSharedSpec(s *v1alpha1.FelixStream, watched []string) *status.StreamProblem {
	broker := brokerKey(s)
	switch {
	case len(watched) > 0 && !slices.Contains(watched, broker.Namespace):
		return newProblem(v1alpha1.ReasonBrokerNotFound, "the operator does not watch namespace %s; add it to the operator's watchNamespaces", broker.Namespace)
	case s.WireName().Tenant != s.Namespace:
		return newProblem(v1alpha1.ReasonInvalid, "on another namespace's FelixBroker, the tenant must be %s; delete this object and create it without spec.tenant", s.Namespace)
	case s.Spec.Postgres != nil:
		return newProblem(v1alpha1.ReasonNotSupported, "durability Postgres requires a FelixBroker in this namespace, because the brokers would "+
			"receive the connection string; delete this object and create it with durability Quorum")
	}
	return nil
}

// reviewGrant returns a problem unless the ServiceAccounts of a namespace have the verb store on a FelixBroker. The brokers
// ask for the same verb when a client creates its namespace's first stream.
func (r *Reconciler) reviewGrant(ctx context.Context, key grantKey) (*status.StreamProblem, error) {
	review := &authorizationv1.LocalSubjectAccessReview{
		ObjectMeta: metav1.ObjectMeta{Namespace: key.broker.Namespace},
		Spec: authorizationv1.SubjectAccessReviewSpec{
			Groups: []string{"system:serviceaccounts:" + key.namespace, "system:serviceaccounts", "system:authenticated"},
			ResourceAttributes: &authorizationv1.ResourceAttributes{
				Verb: "store", Group: v1alpha1.GroupVersion.Group, Resource: "felixbrokers", Namespace: key.broker.Namespace, Name: key.broker.Name,
			},
		},
	}
	switch err := r.cfg.Client.Create(ctx, review); {
	case apierrors.IsForbidden(err): // as when the deletion of that namespace has removed the operator's RoleBinding
		return newProblem(v1alpha1.ReasonNotGranted, "the operator may not check the grants of FelixBroker %s; "+
			"its role needs to create localsubjectaccessreviews in that namespace", key.broker), nil
	case err != nil:
		return nil, fmt.Errorf("felixstream: check whether namespace %s may use FelixBroker %s: %w", key.namespace, key.broker, err)
	case review.Status.Allowed:
		return nil, nil
	}
	return newProblem(v1alpha1.ReasonNotGranted, "namespace %[1]s may not use FelixBroker %[2]s; its owner can allow that with: "+
		"kubectl -n %[3]s create role %[4]s-store --verb=store --resource=felixbrokers.felix.dev --resource-name=%[4]s; "+
		"kubectl -n %[3]s create rolebinding %[4]s-%[1]s --role=%[4]s-store --group=system:serviceaccounts:%[1]s",
		key.namespace, key.broker, key.broker.Namespace, key.broker.Name), nil
}

func awaitsGrant(s *snapshot) bool {
	return s.sharingProblem != nil && s.sharingProblem.Reason == v1alpha1.ReasonNotGranted
}

// ownedByOtherNamespace returns a problem if a shared FelixStream would take the stream from another namespace.
func ownedByOtherNamespace(s *snapshot) *status.StreamProblem {
	owner := s.actual.Spec.Owner.Namespace
	if !isShared(s.stream) || owner == "" || owner == s.stream.Namespace {
		return nil
	}
	return newProblem(v1alpha1.ReasonAlreadyExists, "stream %s belongs to namespace %s and cannot be adopted; use another name", wireName(s.stream), owner)
}
