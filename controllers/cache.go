package controllers

import (
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	clientgoscheme "k8s.io/client-go/kubernetes/scheme"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
)

// Scheme returns a scheme with the kinds that the operator reads and writes.
func Scheme() (*runtime.Scheme, error) {
	scheme := runtime.NewScheme()
	if err := clientgoscheme.AddToScheme(scheme); err != nil {
		return nil, err
	}
	if err := v1alpha1.AddToScheme(scheme); err != nil {
		return nil, err
	}
	return scheme, nil
}

// appName must equal the value of the name label in desired.Selector.
const appName = "felix"

// ManagerCache returns the options of the manager's informer cache. An empty namespaces list means all namespaces. For
// the built-in kinds that it lists, the cache stores only objects with the operator's labels. Controllers must read
// unlabelled objects of those kinds directly from the API server.
func ManagerCache(namespaces []string) cache.Options {
	managed := cache.ByObject{Label: labels.SelectorFromSet(labels.Set{desired.LabelManagedBy: desired.FieldManager})}
	// Pods and PVCs carry the StatefulSet's selector labels, which do not include the managed-by label.
	selected := cache.ByObject{Label: labels.SelectorFromSet(labels.Set{desired.LabelName: appName})}
	options := cache.Options{
		ByObject: map[client.Object]cache.ByObject{
			&appsv1.StatefulSet{}:           managed,
			&corev1.ConfigMap{}:             managed,
			&corev1.Secret{}:                managed,
			&corev1.Service{}:               managed,
			&corev1.ServiceAccount{}:        managed,
			&policyv1.PodDisruptionBudget{}: managed,
			&networkingv1.NetworkPolicy{}:   managed,
			&corev1.Pod{}:                   selected,
			&corev1.PersistentVolumeClaim{}: selected,
		},
	}
	restrictNamespaces(&options, namespaces)
	return options
}

// postgresSecretCache caches the Secrets that users have labelled for use by FelixStreams. It is separate from the
// manager's cache, which supports only one selector per kind. The operator caches no other user Secrets.
type postgresSecretCache struct{ cache.Cache }

// GetCache lets the manager start this cache together with the manager's cache, before any controller runs.
func (g postgresSecretCache) GetCache() cache.Cache { return g.Cache }

// postgresSecretCacheOptions selects the labelled Secrets in the given namespaces. An empty list means all namespaces.
func postgresSecretCacheOptions(namespaces []string) cache.Options {
	options := cache.Options{ByObject: map[client.Object]cache.ByObject{
		&corev1.Secret{}: {Label: labels.SelectorFromSet(labels.Set{v1alpha1.LabelPostgres: "true"})},
	}}
	restrictNamespaces(&options, namespaces)
	return options
}

func restrictNamespaces(options *cache.Options, namespaces []string) {
	if len(namespaces) == 0 {
		return
	}
	options.DefaultNamespaces = make(map[string]cache.Config, len(namespaces))
	for _, namespace := range namespaces {
		options.DefaultNamespaces[namespace] = cache.Config{}
	}
}
