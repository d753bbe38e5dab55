{{- define "type" -}}
{{- if or (eq .Name "Quantity") (eq .Name "Duration") -}}
{{ lower .Name }}
{{- else if eq .Name "ResourceList" -}}
object (keys:string, values:quantity)
{{- else if and .IsAlias .UnderlyingType .UnderlyingType.IsBasic -}}
{{ markdownRenderType .UnderlyingType }}
{{- else if and .UnderlyingType (eq (toJson .Kind) `"POINTER"`) -}}
{{ markdownRenderType .UnderlyingType }}
{{- else -}}
{{ markdownRenderType . }}
{{- end -}}
{{- end -}}

{{- define "default" -}}
{{- if not (has . (list "" "{  }")) -}}
`{{ . | replace "[map[" "[{ " | replace "]]" " }]" }}` {{ end -}}
{{- end -}}

{{- define "values" -}}
{{- $enum := "" }}
{{- range .Validation }}{{ if hasPrefix "Enum: [" . }}{{ $enum = . | trimPrefix "Enum: [" | trimSuffix "]" }}{{ end }}{{ end }}
{{- if $enum }}`{{ $enum | replace " " "`, `" }}`{{ else }}{{ template "type" .Type }}{{ end }}
{{- end -}}

{{- define "text" -}}
{{- /* A description must stand alone in kubectl explain. Here the Default column and the introduction state these sentences. */ -}}
{{- $doc := print (markdownRenderFieldDoc .Doc) " " | replace "-<br />" "-" | replace "<br />" " " | replace " Can be changed. " " " }}
{{- $doc = $doc | replace (printf " Defaults to %s. " .Default) " " | replace (printf " Defaults to %q. " .Default) " " }}
{{- $doc }}
{{- $limits := dict }}
{{- range .Validation }}
{{- if hasPrefix "Required" . }}**Required.** {{ end }}
{{- $rule := splitList ": " . }}
{{- $_ := set $limits (first $rule) (last $rule | float64 | int64 | toString) }}
{{- end }}
{{- template "range" list (get $limits "Minimum") (get $limits "Maximum") "" }}
{{- template "range" list (get $limits "MinItems") (get $limits "MaxItems") " entries" }}
{{- $name := .Name }}
{{- $types := index .Type.Markers "kubebuilder:validation:XValidation" }}
{{- range index .Markers "kubebuilder:validation:XValidation" }}
{{- /* A rule's message loses the name of its own field, and is omitted if the description states the rule. */ -}}
{{- $message := markdownRenderFieldDoc .Message }}
{{- $rule := regexReplaceAll (printf `^(\w+\.)*%s ` $name) $message "" }}
{{- $stated := regexReplaceAll `^must be between (\S+) and (\S+)$` $rule "from ${1} to ${2}." | replace "cannot be changed" "Immutable." }}
{{- if or (has . $types) (contains $stated $doc) }}
{{- else if hasPrefix "must " $rule }}Must {{ trimPrefix "must " $rule }}. {{ else }}Validation: {{ $message }}. {{ end }}
{{- end }}
{{- end -}}

{{- define "range" -}}
{{- $min := index . 0 }}{{ $max := index . 1 }}{{ $unit := index . 2 }}
{{- if and $min $max }}From {{ $min }} to {{ $max }}{{ $unit }}. {{ else if $min }}At least {{ $min }}{{ $unit }}. {{ else if $max }}At most {{ $max }}{{ $unit }}. {{ end }}
{{- end -}}
