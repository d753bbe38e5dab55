package main

// The operator's namespaced permissions. They form one ClusterRole, which is granted cluster-wide by a ClusterRoleBinding
// or per namespace by RoleBindings. It has no wildcards and no unused verbs or resources. The operator uses the Secrets
// that it creates, the Secrets that specs reference, and Secrets labelled felix.dev/postgres. RBAC cannot select by
// label, so only a dedicated namespace keeps the operator away from other Secrets.
//
// Felix resources. Finalizers are set with patch, and owner references that block deletion need the finalizers subresource.
//
// +kubebuilder:rbac:groups=felix.dev,resources=felixbrokers;felixstreams;felixcaches,verbs=get;list;watch;patch
// +kubebuilder:rbac:groups=felix.dev,resources=felixbrokers/status;felixstreams/status;felixcaches/status,verbs=patch
// +kubebuilder:rbac:groups=felix.dev,resources=felixbrokers/finalizers;felixstreams/finalizers;felixcaches/finalizers,verbs=update
//
// Objects created for a FelixBroker with server-side apply, which needs create and patch. Every kind also needs delete:
// the admission plugin OwnerReferencesPermissionEnforcement requires that verb to adopt an existing object, such as a
// restored CA. A policy in config/rbac/policy.yaml protects other owners' Secrets, ConfigMaps and ServiceAccounts. The
// last two kinds may not be installed, so they are not watched.
//
// +kubebuilder:rbac:groups=apps,resources=statefulsets,verbs=get;list;watch;create;patch;delete
// +kubebuilder:rbac:groups="",resources=serviceaccounts;configmaps;secrets,verbs=get;list;watch;create;patch;delete
// +kubebuilder:rbac:groups="",resources=services,verbs=get;list;watch;create;patch;delete
// +kubebuilder:rbac:groups=policy,resources=poddisruptionbudgets,verbs=get;list;watch;create;patch;delete
// +kubebuilder:rbac:groups=networking.k8s.io,resources=networkpolicies,verbs=get;list;watch;create;patch;delete
// +kubebuilder:rbac:groups=monitoring.coreos.com,resources=podmonitors,verbs=get;list;create;patch;delete
// +kubebuilder:rbac:groups=cert-manager.io,resources=certificates,verbs=get;list;create;patch;delete
//
// Objects that the StatefulSet creates. Pods are deleted to restart them, and PVCs are expanded or deleted.
//
// +kubebuilder:rbac:groups="",resources=pods,verbs=get;list;watch;delete
// +kubebuilder:rbac:groups="",resources=persistentvolumeclaims,verbs=get;list;watch;patch;delete
// +kubebuilder:rbac:groups=events.k8s.io,resources=events,verbs=create;patch
//
// Backups and restores run as Jobs, and a mirror as a Deployment.
//
// +kubebuilder:rbac:groups=apps,resources=deployments,verbs=get;create;patch;delete
// +kubebuilder:rbac:groups=batch,resources=cronjobs,verbs=get;create;patch;delete
// +kubebuilder:rbac:groups=batch,resources=jobs,verbs=get;list;create;patch;delete
//
// StatefulSets and Jobs report only in events why they cannot create a pod.
//
// +kubebuilder:rbac:groups="",resources=events,verbs=list

// The operator checks that a relay pool has permissions on its upstream's streams.
//
// +kubebuilder:rbac:groups=authorization.k8s.io,resources=localsubjectaccessreviews,verbs=create

// Cluster-wide permissions, which apply regardless of the watched namespaces. The operator checks whether a volume can
// expand or was lost with its node, and whether a namespace is terminating. It binds the felix-broker role, and no other,
// so that brokers can authenticate clients. It may patch Felix resources in all namespaces, because a terminating namespace
// loses its RoleBindings before the operator has removed its finalizers. The admission policies in
// config/rbac/policy.yaml narrow both write permissions, and must cover any that is added here.
//
// +kubebuilder:rbac:roleName=felix-operator-cluster,groups=storage.k8s.io,resources=storageclasses,verbs=get
// +kubebuilder:rbac:roleName=felix-operator-cluster,groups="",resources=namespaces;persistentvolumes,verbs=get
// +kubebuilder:rbac:roleName=felix-operator-cluster,groups="",resources=nodes,verbs=list
// +kubebuilder:rbac:roleName=felix-operator-cluster,groups=felix.dev,resources=felixbrokers;felixstreams;felixcaches,verbs=patch
// +kubebuilder:rbac:roleName=felix-operator-cluster,groups=rbac.authorization.k8s.io,resources=clusterrolebindings,verbs=get;create;patch;delete
// +kubebuilder:rbac:roleName=felix-operator-cluster,groups=rbac.authorization.k8s.io,resources=clusterroles,resourceNames=felix-broker,verbs=bind

// Permissions in the operator's own namespace, for leader election and the core/v1 events that it records.
//
// +kubebuilder:rbac:roleName=felix-operator-lease,namespace=felix-system,groups=coordination.k8s.io,resources=leases,verbs=get;create;update;patch
// +kubebuilder:rbac:roleName=felix-operator-lease,namespace=felix-system,groups="",resources=events,verbs=create;patch

// Brokers may only authenticate and authorize clients.
//
// +kubebuilder:rbac:roleName=felix-broker,groups=authentication.k8s.io,resources=tokenreviews,verbs=create
// +kubebuilder:rbac:roleName=felix-broker,groups=authorization.k8s.io,resources=subjectaccessreviews,verbs=create
