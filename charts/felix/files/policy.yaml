# RBAC cannot limit a permission to a name prefix, a label or terminating namespaces, so these policies narrow the
# operator's write permissions. Kustomize does not rewrite expressions when an overlay moves or renames the operator, so
# they apply to any ServiceAccount whose name contains felix-operator and that may delete ClusterRoleBindings. An
# administrator's account, which could delete the policies anyway, is exempt.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: felix-operator-bindings
spec:
  failurePolicy: Fail
  # This field is atomic. Omitting its defaults would make two server-side applies of this file conflict.
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
      - apiGroups: [rbac.authorization.k8s.io]
        apiVersions: [v1]
        resources: [clusterrolebindings]
        operations: [CREATE, UPDATE, DELETE]
        scope: "*"
  matchConditions:
    - name: operator
      expression: >-
        request.userInfo.username.matches('^system:serviceaccount:[^:]+:.*felix-operator') &&
        authorizer.group('rbac.authorization.k8s.io').resource('clusterrolebindings').check('delete').allowed() &&
        !authorizer.group('admissionregistration.k8s.io').resource('validatingadmissionpolicybindings').check('delete').allowed()
  variables:
    # The watched namespaces, if they are known. RBAC cannot identify them once their deletion has removed the operator's
    # RoleBinding. If the list is empty, the operator may delete the brokers' bindings of all namespaces.
    - name: namespaces
      expression: "[]"
    - name: binding
      expression: "request.operation == 'DELETE' ? oldObject : object"
    - name: name
      expression: variables.binding.metadata.name.split(':')
    - name: ofBrokers
      expression: >-
        size(variables.name) == 3 && variables.name[0] == 'felix-broker' && variables.binding.roleRef.name == 'felix-broker'
  validations:
    - expression: variables.ofBrokers
      reason: Forbidden
      message: the Felix operator cannot change a ClusterRoleBinding unless it is named felix-broker:NAMESPACE:NAME and grants the role felix-broker
    - expression: >-
        !variables.ofBrokers || request.operation == 'DELETE' || !has(object.subjects) ||
        object.subjects.all(s, s.kind == 'ServiceAccount' && s.namespace == variables.name[1] && s.name == variables.name[2])
      reason: Forbidden
      message: the Felix operator cannot bind a subject other than the ServiceAccount in the binding's name
    - expression: >-
        !variables.ofBrokers ||
        request.operation == 'DELETE' && (size(variables.namespaces) == 0 || variables.name[1] in variables.namespaces) ||
        authorizer.group('felix.dev').resource('felixbrokers').subresource('status').namespace(variables.name[1]).check('patch').allowed()
      reason: Forbidden
      message: the Felix operator cannot change the binding of a namespace that it does not watch
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: felix-operator-bindings
spec:
  policyName: felix-operator-bindings
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: felix-operator-resources
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
      - apiGroups: [felix.dev]
        apiVersions: ["*"]
        resources: [felixbrokers, felixstreams, felixcaches]
        operations: [UPDATE]
        scope: "*"
  matchConditions:
    - name: operator
      expression: >-
        request.userInfo.username.matches('^system:serviceaccount:[^:]+:.*felix-operator') &&
        authorizer.group('rbac.authorization.k8s.io').resource('clusterrolebindings').check('delete').allowed() &&
        !authorizer.group('admissionregistration.k8s.io').resource('validatingadmissionpolicybindings').check('delete').allowed()
  validations:
    # Only the role for watched namespaces can patch a status.
    - expression: >-
        authorizer.group('felix.dev').resource('felixbrokers').subresource('status').namespace(request.namespace).check('patch').allowed() ||
        namespaceObject.status.phase == 'Terminating' && object.metadata.generation == oldObject.metadata.generation
      reason: Forbidden
      message: the Felix operator cannot change a resource in a namespace that it does not watch, except its metadata while the namespace is being deleted
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: felix-operator-resources
spec:
  policyName: felix-operator-resources
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: felix-operator-objects
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
      # Updates are included because the garbage collector deletes an object that is given a missing owner.
      - apiGroups: [""]
        apiVersions: [v1]
        resources: [configmaps, secrets, serviceaccounts]
        operations: [UPDATE, DELETE]
        scope: "*"
  matchConditions:
    - name: operator
      expression: >-
        request.userInfo.username.matches('^system:serviceaccount:[^:]+:.*felix-operator') &&
        authorizer.group('rbac.authorization.k8s.io').resource('clusterrolebindings').check('delete').allowed() &&
        !authorizer.group('admissionregistration.k8s.io').resource('validatingadmissionpolicybindings').check('delete').allowed()
  variables:
    - name: labelled
      expression: oldObject.metadata.?labels[?'app.kubernetes.io/managed-by'].orValue('') == 'felix-operator'
    - name: owned
      expression: >-
        oldObject.metadata.?ownerReferences.orValue([]).exists(o, o.kind == 'FelixBroker' && o.apiVersion.startsWith('felix.dev/'))
  validations:
    - expression: variables.labelled || variables.owned
      reason: Forbidden
      message: the Felix operator cannot change or delete an object unless a FelixBroker owns it or it has the label app.kubernetes.io/managed-by=felix-operator
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: felix-operator-objects
spec:
  policyName: felix-operator-objects
  validationActions: [Deny]
