package desired

import (
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
)

// ServiceAccount returns the brokers' ServiceAccount. It disables token automounting, so a pod has to request the token
// explicitly.
func ServiceAccount(b *v1alpha1.FelixBroker) *corev1.ServiceAccount {
	return &corev1.ServiceAccount{
		TypeMeta:                     metav1.TypeMeta{APIVersion: "v1", Kind: "ServiceAccount"},
		ObjectMeta:                   ownedMeta(b, b.Name),
		AutomountServiceAccountToken: new(false),
	}
}

// ClusterRoleBinding returns the binding that lets brokers authenticate and authorize clients through the API server.
func ClusterRoleBinding(b *v1alpha1.FelixBroker) *rbacv1.ClusterRoleBinding {
	return &rbacv1.ClusterRoleBinding{
		TypeMeta:   metav1.TypeMeta{APIVersion: rbacv1.SchemeGroupVersion.String(), Kind: "ClusterRoleBinding"},
		ObjectMeta: metav1.ObjectMeta{Name: ClusterRoleBindingName(b), Labels: Labels(b)},
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: ClusterRole},
		Subjects:   []rbacv1.Subject{{Kind: rbacv1.ServiceAccountKind, Name: b.Name, Namespace: b.Namespace}},
	}
}
