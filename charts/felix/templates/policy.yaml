{{- /* The admission policies of config/rbac, with this release's names, ServiceAccount and namespaces. */ -}}
{{- if and .Values.rbac.create (dig "admissionPolicy" true .Values.rbac) }}
{{- $user := printf "system:serviceaccount:%s:%s" .Release.Namespace (include "felix.serviceAccount" .) }}
{{- $namespaces := .Values.watchNamespaces | default list }}
{{- if contains "--namespaces" (toJson .Values.operator.extraArgs) }}
{{- $namespaces = list }}
{{- end }}
{{- range splitList "\n---\n" (.Files.Get "files/policy.yaml") }}
{{- $object := fromYaml . }}
{{- $name := print (include "felix.operator" $) (trimPrefix "felix-operator" $object.metadata.name) }}
{{- $_ := set $object "metadata" (dict "name" $name "labels" (include "felix.labels" $ | fromYaml)) }}
{{- if $object.spec.policyName }}
{{- $_ := set $object.spec "policyName" $name }}
{{- end }}
{{- range $object.spec.matchConditions }}
{{- $_ := set . "expression" (regexReplaceAllLiteral `^\S+` .expression (print "request.userInfo.username == " (toJson $user))) }}
{{- end }}
{{- range $object.spec.variables }}
{{- if eq .name "namespaces" }}
{{- $_ := set . "expression" (toJson $namespaces) }}
{{- end }}
{{- end }}
---
{{ toYaml $object }}
{{- end }}
{{- end }}
