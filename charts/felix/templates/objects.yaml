{{- /*
FelixBrokers, FelixStreams and FelixCaches from the values. Helm resolves every kind before it creates any resource, so it cannot
install these together with their CRDs. A hook Job applies them instead. Neither removing an entry from the values
nor uninstalling the release deletes them.
*/ -}}
{{- if or .Values.brokers .Values.streams .Values.caches }}
{{- $namespace := include "felix.namespace" . }}
{{- $name := printf "%s-objects" (include "felix.fullname" .) }}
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
    verbs: [create, patch]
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
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
  labels:
    {{- include "felix.labels" . | nindent 4 }}
  annotations:
    {{- toYaml (merge (dict "helm.sh/hook-weight" "0" "helm.sh/hook-output-log-policy" "hook-failed") $hook) | nindent 4 }}
spec:
  # The command retries transient errors itself, so exit codes 1 and 2 fail the Job immediately.
  backoffLimit: 2
  podFailurePolicy:
    rules:
      - action: FailJob
        onExitCodes: {containerName: apply, operator: In, values: [1, 2]}
  activeDeadlineSeconds: 240
  template:
    metadata:
      labels:
        app.kubernetes.io/name: {{ include "felix.name" . }}
        app.kubernetes.io/instance: {{ .Release.Name }}
        app.kubernetes.io/component: objects
    spec:
      serviceAccountName: {{ $name }}
      restartPolicy: Never
      {{- include "felix.podSettings" . | nindent 6 }}
      containers:
        - name: apply
          image: {{ include "felix.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [/felix-operator, apply]
          args: [--field-manager=felix-helm, --timeout=2m, /etc/felix/objects.yaml]
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {memory: 128Mi}
          securityContext:
            {{- include "felix.containerSecurity" . | nindent 12 }}
          volumeMounts:
            - {name: objects, mountPath: /etc/felix, readOnly: true}
      volumes:
        - name: objects
          configMap:
            name: {{ include "felix.fullname" . }}-resources
{{- end }}
