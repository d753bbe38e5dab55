{{- /*
The CRDs are templates because Helm never upgrades files in crds/. The CRDs and their resources are retained on uninstall.
*/ -}}
{{- if .Values.crds.install }}
{{- $keep := printf "\n  annotations:\n    helm.sh/resource-policy: keep\n" }}
{{- range $path, $_ := .Files.Glob "files/crds/*.yaml" }}
{{ $.Files.Get $path | replace "\n  annotations:\n" $keep | trim }}
{{- end }}
{{- end }}
