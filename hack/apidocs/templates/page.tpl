{{- define "gvList" -}}
<!-- Generated from api/v1alpha1 by `make manifests`. Do not edit. -->
# CRD reference

This page lists the fields, defaults and validation rules of FelixBroker, FelixStream and FelixCache. `kubectl explain felixbroker.spec`
shows the same descriptions. See also the [Kubernetes guide](../guides/kubernetes.md) and the [samples](../../config/samples).

Fields are optional unless marked as required. You can change a `spec` field unless its description or a validation rule states otherwise.
A change that restarts the brokers is rolled out according to `spec.updateStrategy`.
A `quantity` is a Kubernetes quantity such as `500m`, `64Mi` or `1k`. A `duration` is a string such as `30s`, `15m` or `1h30m`.
{{ range . }}
{{- $gv := . }}
Group and version: `{{ $gv.GroupVersionString }}`. Kinds:
{{- range $i, $kind := $gv.SortedKinds }}{{ if $i }},{{ end }} {{ markdownRenderLocalLink $kind }}{{ end }}.
{{ $shown := list }}{{ $described := dict }}
{{- range $kind := $gv.SortedKinds }}
{{- range $suffix := list "" "Spec" "Status" }}
{{- with index $gv.Types (print $kind $suffix) }}{{ $shown = append $shown .Name }}{{ template "section" dict "type" . "described" $described }}{{ end }}
{{- end }}
{{- end }}
{{- range $gv.SortedTypes }}
{{- if and .Fields (not (has .Name $shown)) (markdownShouldRenderType .) }}{{ template "section" dict "type" . "described" $described }}{{ end }}
{{- end }}
{{- end }}
{{- end -}}
