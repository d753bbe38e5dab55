package felixbroker

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// strictReader reports an object as missing only if the API server does. client-go also returns NotFound for a proxy's
// error page, and a missing Namespace, PersistentVolume or CA Secret leads to irreversible steps.
type strictReader struct{ client.Reader }

// Get implements client.Reader.
func (r strictReader) Get(ctx context.Context, key client.ObjectKey, object client.Object, opts ...client.GetOption) error {
	err := r.Reader.Get(ctx, key, object, opts...)
	if apierrors.IsNotFound(err) && apierrors.IsUnexpectedServerError(err) {
		return fmt.Errorf("got status 404 without a Kubernetes Status: %s", err.Error())
	}
	return err
}
