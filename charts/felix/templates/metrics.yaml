{{- if .Values.metrics.service }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "felix.operator" . }}-metrics
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "felix.labels" . | nindent 4 }}
    app.kubernetes.io/component: operator
spec:
  selector:
    {{- include "felix.selector" . | nindent 4 }}
  ports:
    - name: metrics
      port: 8080
      targetPort: metrics
{{- end }}
{{- with .Values.metrics.podMonitor }}
{{- if .enabled }}
---
# Scrapes the operator. The operator creates a PodMonitor for each FelixBroker.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "felix.operator" $ }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "felix.labels" $ | nindent 4 }}
    {{- with .labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "felix.selector" $ | nindent 6 }}
  podMetricsEndpoints:
    - port: metrics
      path: /metrics
      interval: {{ .interval }}
      # Preserve the namespace label, which identifies the FelixBroker rather than the operator's pod.
      honorLabels: true
{{- end }}
{{- end }}
{{- with .Values.metrics.prometheusRule }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "felix.fullname" $ }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "felix.labels" $ | nindent 4 }}
    {{- with .labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  groups:
    {{- $disabled := .disabled }}
    {{- $known := list }}
    {{- range (fromYaml ($.Files.Get "files/alerts.yaml")).groups }}
    - name: {{ .name }}
      rules:
        {{- range .rules }}
        {{- $known = append $known .alert }}
        {{- if not (has .alert $disabled) }}
        - {{- toYaml . | nindent 10 }}
        {{- end }}
        {{- end }}
    {{- end }}
    {{- range $disabled }}
    {{- if not (has . $known) }}
    {{- fail (printf "metrics.prometheusRule.disabled: unknown alert %s; valid names are %s" . (join ", " $known)) }}
    {{- end }}
    {{- end }}
{{- end }}
{{- end }}
{{- with .Values.metrics.dashboard }}
{{- if .enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "felix.fullname" $ }}-dashboard
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "felix.labels" $ | nindent 4 }}
    {{- with .labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- with .annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
data:
  {{- ($.Files.Glob "files/dashboards/*.json").AsConfig | nindent 2 }}
{{- end }}
{{- end }}
