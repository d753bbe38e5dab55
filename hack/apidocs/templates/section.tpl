{{- define "section" }}
## {{ .Name }}

{{ .Doc }}
{{- if .References }}

Appears in: {{ range $i, $t := .SortedReferences }}{{ if $i }}, {{ end }}{{ markdownRenderTypeLink $t }}{{ end }}.
{{- end }}
{{- if .GVK }}

`apiVersion: {{ .GVK.Group }}/{{ .GVK.Version }}`, `kind: {{ .GVK.Kind }}`
{{- end }}

| Field | Type | Default | Description |
|---|---|---|---|
{{- range .Members }}
| `{{ .Name }}` | {{ template "type" .Type }} | {{ template "default" .Default }}| {{ template "text" . }}|
{{- end }}
{{- with index .Markers "kubebuilder:validation:XValidation" }}

Validation:
{{ $messages := list }}
{{- range . }}{{ $messages = append $messages .Message }}{{ end }}
{{- range uniq $messages }}
- {{ . }}
{{- end }}
{{- end }}
{{ end -}}
