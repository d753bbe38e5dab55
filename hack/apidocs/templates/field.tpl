{{- define "type" -}}
{{- if or (eq .Name "Quantity") (eq .Name "Duration") -}}
{{ lower .Name }}
{{- else if eq .Name "ResourceList" -}}
object (keys:string, values:quantity)
{{- else if and .IsAlias .UnderlyingType .UnderlyingType.IsBasic -}}
{{ markdownRenderType .UnderlyingType }}
{{- else -}}
{{ markdownRenderType . }}
{{- end -}}
{{- end -}}

{{- define "default" -}}
{{- if not (has . (list "" "{  }")) -}}
`{{ . | replace "[map[" "[{ " | replace "]]" " }]" }}` {{ end -}}
{{- end -}}

{{- define "text" -}}
{{- /* A description must stand alone in kubectl explain. Here the Default column and the introduction state these sentences. */ -}}
{{- $default := printf " Defaults to %s. " .Default }}
{{- with .Doc }}{{ print (markdownRenderFieldDoc .) " " | replace "<br />" " " | replace $default " " | replace " Can be changed. " " " }}{{ end }}
{{- range .Validation }}
{{- if hasPrefix "Required" . }}**Required.** {{ end }}
{{- if hasPrefix "Enum: [" . }}One of `{{ . | trimPrefix "Enum: [" | trimSuffix "]" | splitList " " | join "`, `" }}`. {{ end }}
{{- if hasPrefix "Minimum: " . }}At least {{ . | trimPrefix "Minimum: " | float64 | int64 }}. {{ end }}
{{- if hasPrefix "Maximum: " . }}At most {{ . | trimPrefix "Maximum: " | float64 | int64 }}. {{ end }}
{{- if hasPrefix "MinItems: " . }}Minimum entries: {{ . | trimPrefix "MinItems: " }}. {{ end }}
{{- if hasPrefix "MaxItems: " . }}At most {{ . | trimPrefix "MaxItems: " }} entries. {{ end }}
{{- end }}
{{- $types := index .Type.Markers "kubebuilder:validation:XValidation" }}
{{- range index .Markers "kubebuilder:validation:XValidation" }}
{{- if not (has . $types) }}Validation: {{ .Message | markdownRenderFieldDoc }}. {{ end }}
{{- end }}
{{- end -}}
