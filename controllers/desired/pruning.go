package desired

import (
	"slices"
	"strings"
)

const argoSyncOptions = "argocd.argoproj.io/sync-options"

// PruningAnnotations returns the annotations to add to a PVC so that Argo CD and Flux do not delete it. Settings in
// current, the PVC's existing annotations, are kept. Argo CD can mistake a broker's PVC for an application's leftover,
// because the PVC has the label app.kubernetes.io/instance and no owner.
//
// The annotations are not in the claim template, because that template is immutable. Existing StatefulSets could not
// get the annotations, and an older operator could not update a StatefulSet that has them.
func PruningAnnotations(current map[string]string) map[string]string {
	missing := map[string]string{}
	for key, value := range map[string]string{
		"argocd.argoproj.io/compare-options": "IgnoreExtraneous",
		"kustomize.toolkit.fluxcd.io/prune":  "disabled",
	} {
		if current[key] == "" {
			missing[key] = value
		}
	}
	options := strings.FieldsFunc(current[argoSyncOptions], func(r rune) bool { return r == ',' })
	for _, name := range []string{"Prune=", "Delete="} {
		if !slices.ContainsFunc(options, func(o string) bool { return strings.HasPrefix(strings.TrimSpace(o), name) }) {
			options = append(options, name+"false")
			missing[argoSyncOptions] = strings.Join(options, ",")
		}
	}
	return missing
}
