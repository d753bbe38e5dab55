{{- /*
`helm test` publishes three records to a temporary stream and reads them back, using a ServiceAccount token.
If no FelixBroker is configured, it creates a temporary one.
*/ -}}
{{- $namespace := include "felix.namespace" . }}
{{- $name := printf "%s-test" (include "felix.fullname" .) }}
{{- $broker := .Values.test.broker | default (first (append (keys .Values.brokers | sortAlpha) $name)) }}
{{- $port := 5000 }}
{{- with dig $broker "spec" "listeners" list .Values.brokers }}{{ $port = (first .).port }}{{ end }}
{{- $container := dict "root" . "broker" $broker "namespace" $namespace "port" $port }}
{{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-weight" "-5" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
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
    resources: [felixstreams]
    resourceNames: [{{ $name }}]
    verbs: [publish, subscribe]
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
{{- $policy := dig $broker "spec" "networkPolicy" dict .Values.brokers | default dict }}
{{- if and (hasKey ($policy.from | default dict) "client") (not $policy.disabled) }}
---
# The broker's own policy admits only the listed clients.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
  labels:
    {{- include "felix.labels" . | nindent 4 }}
  annotations:
    {{- toYaml $hook | nindent 4 }}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: felix, app.kubernetes.io/instance: {{ quote $broker }}, app.kubernetes.io/component: broker}
  policyTypes: [Ingress]
  ingress:
    - ports: [{protocol: UDP, port: {{ $port }}}, {protocol: TCP, port: {{ $port }}}]
      from:
        - podSelector:
            matchLabels: {app.kubernetes.io/instance: {{ quote .Release.Name }}, app.kubernetes.io/component: test}
{{- end }}
{{- if eq $broker $name }}
---
apiVersion: felix.dev/v1alpha1
kind: FelixBroker
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
  labels:
    {{- include "felix.labels" . | nindent 4 }}
  annotations:
    {{- toYaml (merge (dict "helm.sh/hook-weight" "-4") $hook) | nindent 4 }}
spec:
  image: {{ include "felix.image" . | quote }}
  replicas: 1
  voters: 1
  quorum: {replicationFactor: 1}
  deletionPolicy: Delete
  resources:
    requests: {cpu: 50m, memory: 128Mi}
    limits: {memory: 512Mi}
  {{- if .Values.assignedUID }}
  assignedUID: true
  {{- end }}
  podTemplate:
    spec:
      {{- include "felix.podSettings" . | nindent 6 }}
{{- end }}
---
apiVersion: felix.dev/v1alpha1
kind: FelixStream
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
  labels:
    {{- include "felix.labels" . | nindent 4 }}
  annotations:
    {{- toYaml (merge (dict "helm.sh/hook-weight" "-3") $hook) | nindent 4 }}
spec:
  brokerRef: {name: {{ $broker }}}
  streamName: {{ $name }}
  durability: Memory
  deletionPolicy: Delete
  adoptionPolicy: Adopt
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "felix.jobName" (dict "root" . "name" $name) }}
  namespace: {{ $namespace }}
  labels:
    {{- include "felix.labels" . | nindent 4 }}
  annotations:
    {{- toYaml (merge (dict "helm.sh/hook-weight" "0" "helm.sh/hook-output-log-policy" "hook-failed,hook-succeeded") $hook) | nindent 4 }}
spec:
  # The publish container is retried until newly created brokers are ready.
  backoffLimit: 8
  activeDeadlineSeconds: 280
  {{- if include "felix.renderOnly" . }}
  ttlSecondsAfterFinished: 3600
  {{- end }}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: {{ include "felix.name" . }}
        app.kubernetes.io/instance: {{ .Release.Name }}
        app.kubernetes.io/component: test
    spec:
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: false
      restartPolicy: OnFailure
      {{- include "felix.podSettings" . | nindent 6 }}
      initContainers:
        - name: publish
          args: [pub, {{ $name }}, "hello 1", "hello 2", "hello 3"]
          {{- include "felix.testContainer" $container | trim | nindent 10 }}
      containers:
        - name: subscribe
          args: [sub, {{ $name }}, --from=earliest, --count=3, --timeout=30s]
          {{- include "felix.testContainer" $container | trim | nindent 10 }}
      volumes:
        - name: felix
          projected:
            sources:
              - serviceAccountToken:
                  audience: felix.dev/{{ $namespace }}/{{ $broker }}
                  expirationSeconds: 600
                  path: token
              - configMap:
                  name: {{ $broker }}-ca
{{- define "felix.testContainer" }}
image: {{ include "felix.image" .root | quote }}
imagePullPolicy: {{ .root.Values.image.pullPolicy }}
command: [/felix]
env:
  - {name: FELIX_ADDR, value: "{{ .broker }}.{{ .namespace }}.svc:{{ .port }}"}
  - {name: FELIX_TENANT, value: {{ .namespace }}}
  - {name: FELIX_TOKEN_FILE, value: /var/run/felix/token}
  - {name: FELIX_CA_FILE, value: /var/run/felix/ca.crt}
resources:
  requests: {cpu: 10m, memory: 32Mi}
  limits: {memory: 128Mi}
securityContext:
  {{- include "felix.containerSecurity" .root | nindent 2 }}
volumeMounts:
  - {name: felix, mountPath: /var/run/felix, readOnly: true}
{{- end }}
