package kube

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"felix.dev/felix/api/v1alpha1"
)

// RequestReplacement sets or removes v1alpha1.AnnotationReplace. It fails on a newer PVC of the same name.
func (a *API) RequestReplacement(ctx context.Context, c *corev1.PersistentVolumeClaim, requested bool) error {
	value := "null"
	if requested {
		value = `"true"`
	}
	body := fmt.Appendf(nil, `{"metadata":{"uid":%q,"annotations":{%q:%s}}}`, c.UID, v1alpha1.AnnotationReplace, value)
	t := target{resource: claims, name: c.Name}
	err := a.withTarget(a.restClient(t).Patch(types.MergePatchType), t).Param("fieldManager", fieldManager).Body(body).Timeout(a.timeout).Do(ctx).Error()
	return a.translateError("patch", t, err)
}

// LacksStorageClass reports whether a StorageClass is known not to exist. It ignores other errors, because many users
// cannot read cluster-scoped objects and the operator repeats the check.
func (a *API) LacksStorageClass(ctx context.Context, name string) bool {
	request := a.restClients[""].Get().AbsPath("/apis/storage.k8s.io/v1").Resource("storageclasses").Name(name)
	return isMissing(request.Timeout(a.timeout).Do(ctx).Error())
}
