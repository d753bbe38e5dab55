{{- /*
FelixBrokers, FelixStreams and FelixCaches from the values. Helm resolves every kind before it creates any resource, so it cannot
install these together with their CRDs. A hook Job applies them instead. Neither removing an entry from the values
nor uninstalling the release deletes them.
*/ -}}
{{- if or .Values.brokers .Values.streams .Values.caches }}
{{- $namespace := include "felix.namespace" . }}
{{- $name := printf "%s-objects" (include "felix.fullname" .) }}
{{- $resources := printf "%s-resources" (include "felix.fullname" .) }}
{{- $rendered := include "felix.renderOnly" . }}
{{- $jobName := include "felix.jobName" (dict "root" . "name" $name) }}
{{- /* helm upgrade --reuse-values omits the defaults that an earlier chart lacked. */}}
{{- $wait := 0 }}
{{- if (.Values.wait).enabled }}
{{- $wait = .Values.wait.timeoutSeconds | default 1800 | int }}
{{- end }}
{{- $hook := dict "helm.sh/hook" "post-install,post-upgrade,post-rollback" "helm.sh/hook-weight" "-5" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
  labels:
    {{- include "felix.labels" . | nindent 4 }}
  annotations:
    {{- toYaml $hook | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
  labels:
    {{- include "felix.labels" . | nindent 4 }}
  annotations:
    {{- toYaml $hook | nindent 4 }}
rules:
  - apiGroups: [felix.dev]
    resources: [felixbrokers, felixstreams, felixcaches]
    verbs: [create, patch, get]
  {{- if $rendered }}
  # The Job checks that it is the current one, and deletes its predecessors.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [{{ $resources }}]
    verbs: [get]
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [list, delete]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
  labels:
    {{- include "felix.labels" . | nindent 4 }}
  annotations:
    {{- toYaml $hook | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}
subjects:
  - kind: ServiceAccount
    name: {{ $name }}
    namespace: {{ $namespace }}
---
# Not a hook, so that Argo CD and helm diff see changes to brokers and streams.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "felix.fullname" . }}-resources
  namespace: {{ $namespace }}
  labels:
    {{- include "felix.labels" . | nindent 4 }}
data:
  {{- if $rendered }}
  job: {{ $jobName }}
  {{- end }}
  objects.yaml: |
    {{- range $broker, $b := .Values.brokers }}
    ---
    apiVersion: felix.dev/v1alpha1
    kind: FelixBroker
    metadata:
      name: {{ $broker }}
      namespace: {{ $namespace }}
      labels:
        {{- include "felix.labels" $ | nindent 8 }}
      {{- with $b.annotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "felix.brokerSpec" (dict "root" $ "broker" $b) | nindent 6 }}
    {{- end }}
    {{- range $stream, $s := .Values.streams }}
    ---
    apiVersion: felix.dev/v1alpha1
    kind: FelixStream
    metadata:
      name: {{ $stream }}
      namespace: {{ $namespace }}
      labels:
        {{- include "felix.labels" $ | nindent 8 }}
      {{- with $s.annotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- toYaml $s.spec | nindent 6 }}
    {{- end }}
    {{- range $cache, $s := .Values.caches }}
    ---
    apiVersion: felix.dev/v1alpha1
    kind: FelixCache
    metadata:
      name: {{ $cache }}
      namespace: {{ $namespace }}
      labels:
        {{- include "felix.labels" $ | nindent 8 }}
      {{- with $s.annotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- toYaml $s.spec | nindent 6 }}
    {{- end }}
{{- $job := dict "root" . "account" $name "namespace" $namespace "component" "objects" "configMap" $resources "manager" "felix-helm" "wait" $wait }}
{{- /* Releases before 0.6.0 did not record the replica counts that they applied. -1 means that the values had none. */}}
{{- $previous := dict }}
{{- range splitList "\n---\n" (dig "data" "objects.yaml" "" (lookup "v1" "ConfigMap" $namespace $resources)) }}
{{- $object := fromYaml . }}
{{- if eq ($object.kind | toString) "FelixBroker" }}
{{- $_ := set $previous (toString $object.metadata.name) (dig "spec" "replicas" -1 $object | int) }}
{{- end }}
{{- end }}
{{- $upgrade := merge (dict "helm.sh/hook" "post-install,post-upgrade") $hook }}
---
{{ include "felix.applyJob" (merge (dict "name" $jobName "rendered" $rendered "hook" $upgrade "previousReplicas" $previous) $job) }}
{{- /* Without a cluster, there are no rollbacks, and kubectl would run this Job beside the other one. */}}
{{- if not $rendered }}
{{- $rollback := merge (dict "helm.sh/hook" "post-rollback") $hook }}
---
# A rollback restores every object at once, so that a short retention does not last until the brokers recover.
{{ include "felix.applyJob" (merge (dict "name" (printf "%s-rollback" (include "felix.fullname" .)) "hook" $rollback "unordered" true) $job) }}
{{- end }}
{{- end }}
