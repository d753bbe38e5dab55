package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// Package-level markers for controller-gen.
//
// +groupName=felix.dev
// +kubebuilder:object:generate=true

// GroupVersion is the API's group and version.
var GroupVersion = schema.GroupVersion{Group: "felix.dev", Version: "v1alpha1"}

// Kinds, as they are written in a manifest.
const (
	BrokerKind = "FelixBroker"
	StreamKind = "FelixStream"
	CacheKind  = "FelixCache"
)

var schemeBuilder = runtime.NewSchemeBuilder(func(scheme *runtime.Scheme) error {
	scheme.AddKnownTypes(GroupVersion, &FelixBroker{}, &FelixBrokerList{}, &FelixStream{}, &FelixStreamList{}, &FelixCache{}, &FelixCacheList{})
	metav1.AddToGroupVersion(scheme, GroupVersion)
	return nil
})

// AddToScheme registers FelixBroker, FelixStream, FelixCache and their list types with scheme.
func AddToScheme(scheme *runtime.Scheme) error { return schemeBuilder.AddToScheme(scheme) }
