{{- define "section" }}
{{- /* described maps each long field description to the first type that has it. */}}
{{- $described := .described }}
{{- with $type := .type }}
## {{ .Name }}
{{- /* A one-clause comment on a nested type only repeats the description of the field that links here. */}}
{{- if or .GVK (regexMatch `[.,]\s` .Doc) }}

{{ .Doc }}
{{- end }}
{{- if .References }}

Appears in: {{ range $i, $t := .SortedReferences }}{{ if $i }}, {{ end }}{{ markdownRenderTypeLink $t }}{{ end }}.
{{- end }}
{{- if .GVK }}

`apiVersion: {{ .GVK.Group }}/{{ .GVK.Version }}`, `kind: {{ .GVK.Kind }}`
{{- end }}
{{- $defaults := false }}
{{- range .Members }}{{ if not (has .Default (list "" "{  }")) }}{{ $defaults = true }}{{ end }}{{ end }}

| Field | Type |{{ if $defaults }} Default |{{ end }} Description |
|---|---|{{ if $defaults }}---|{{ end }}---|
{{- range .Members }}
| `{{ .Name }}` | {{ template "values" . }} | {{ if $defaults }}{{ template "default" .Default }}| {{ end }}
{{- $key := toJson (list .Name .Doc .Default .Validation (index .Markers "kubebuilder:validation:XValidation")) }}
{{- with get $described $key }}As in {{ markdownRenderLocalLink . }}. {{ else }}
{{- if gt (len .Doc) 80 }}{{ $_ := set $described $key $type.Name }}{{ end }}
{{- template "text" . }}{{ end }}|
{{- end }}
{{- with index .Markers "kubebuilder:validation:XValidation" }}

Validation:
{{ $messages := list }}
{{- range . }}{{ $messages = append $messages .Message }}{{ end }}
{{- range uniq $messages }}
- {{ . }}
{{- end }}
{{- end }}
{{- end }}
{{ end -}}
