package kubeauth

import (
	"context"

	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
)

// Reviews asks the API server. An error means that there is no answer; it is read with
// the predicates of k8s.io/apimachinery/pkg/api/errors.
type Reviews interface {
	Token(ctx context.Context, spec authenticationv1.TokenReviewSpec) (authenticationv1.TokenReviewStatus, error)
	Access(ctx context.Context, spec authorizationv1.SubjectAccessReviewSpec) (authorizationv1.SubjectAccessReviewStatus, error)
}

// What permissions are about.
const (
	group          = "felix.dev"
	cacheResource  = "felixcaches"
	streamResource = "felixstreams"
	brokerResource = "felixbrokers"

	verbPublish   = "publish"
	verbSubscribe = "subscribe"
	verbManage    = "manage"
	verbGet       = "get"
)
