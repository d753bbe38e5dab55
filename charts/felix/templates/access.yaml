{{- /* Stream permissions: a Role and RoleBinding for each entry, in the streams' namespace. */ -}}
{{- range $i, $a := .Values.access }}
{{- $streams := $a.streams | default list }}
{{- $name := printf "%s-%s-%s" (include "felix.fullname" $) $a.serviceAccount ($a.verbs | join "-") | trunc 63 | trimSuffix "-" }}
{{- $name = $a.name | default $name }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ include "felix.namespace" $ }}
  labels:
    {{- include "felix.labels" $ | nindent 4 }}
rules:
  {{- with $a.caches }}
  - apiGroups: [felix.dev]
    resources: [felixcaches]
    resourceNames: {{ toJson . }}
    verbs: {{ toJson $a.verbs }}
  {{- end }}
  {{- if or $streams (not $a.caches) }}
  - apiGroups: [felix.dev]
    resources: [felixstreams]
    {{- with $streams }}
    resourceNames: {{ toJson . }}
    {{- end }}
    verbs: {{ toJson $a.verbs }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ include "felix.namespace" $ }}
  labels:
    {{- include "felix.labels" $ | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}
subjects:
  - kind: ServiceAccount
    name: {{ $a.serviceAccount }}
    namespace: {{ $a.namespace | default (include "felix.namespace" $) }}
{{- end }}
