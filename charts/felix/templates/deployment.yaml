apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "felix.operator" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "felix.labels" . | nindent 4 }}
    app.kubernetes.io/component: operator
spec:
  replicas: {{ .Values.operator.replicas }}
  selector:
    matchLabels:
      {{- include "felix.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "felix.selector" . | nindent 8 }}
        {{- with .Values.operator.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.operator.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "felix.serviceAccount" . }}
      terminationGracePeriodSeconds: 30
      {{- include "felix.podSettings" . | nindent 6 }}
      containers:
        - name: operator
          image: {{ include "felix.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [/felix-operator]
          args:
            - --leader-elect
            - --log-level={{ .Values.operator.logLevel }}
            - --log-format={{ .Values.operator.logFormat }}
            - --workers={{ .Values.operator.workers }}
            - --poll-interval={{ .Values.operator.pollInterval }}
            {{- with .Values.watchNamespaces }}
            - --namespaces={{ join "," . }}
            {{- end }}
            {{- range $key, $value := .Values.metrics.podMonitor.labels }}
            - {{ printf "--pod-monitor-labels=%s=%s" $key $value | quote }}
            {{- end }}
            {{- with .Values.operator.extraArgs }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- $limit := include "felix.memoryLimit" . }}
          {{- if or $limit .Values.operator.extraEnv }}
          env:
            {{- with $limit }}
            # Makes the Go garbage collector reclaim memory before the container is OOM-killed.
            - name: GOMEMLIMIT
              value: {{ . }}
            {{- end }}
            {{- with .Values.operator.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- end }}
          ports:
            - name: metrics
              containerPort: 8080
            - name: health
              containerPort: 8081
          livenessProbe:
            httpGet: {path: /healthz, port: health}
            initialDelaySeconds: 10
            periodSeconds: 10
          readinessProbe:
            httpGet: {path: /readyz, port: health}
            periodSeconds: 5
          {{- with .Values.operator.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          securityContext:
            {{- include "felix.containerSecurity" . | nindent 12 }}
      {{- with .Values.operator.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.operator.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.operator.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
