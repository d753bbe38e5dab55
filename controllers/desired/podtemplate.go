package desired

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
	"sigs.k8s.io/yaml"

	"felix.dev/felix/api/v1alpha1"
)

// podTemplate returns the pod template with spec.podTemplate merged into it. It reverts overrides that would hide the pods
// from the operator, or cut a broker off from its data, peers or clients. A patch that cannot be merged is ignored
// entirely. Each ignored override is returned as a Problem.
func podTemplate(b *v1alpha1.FelixBroker, configHash string) (corev1.PodTemplateSpec, []Problem) {
	base := basePod(b, configHash)
	p := b.Spec.PodTemplate
	if p == nil {
		return base, nil
	}
	out := *base.DeepCopy()
	var problems []Problem
	out.Labels, problems = mergeMetadata("labels", base.Labels, p.Labels, problems)
	out.Annotations, problems = mergeMetadata("annotations", base.Annotations, p.Annotations, problems)
	if p.Spec == nil || len(p.Spec.Raw) == 0 {
		return out, problems
	}
	spec, err := patchPodSpec(base.Spec, p.Spec.Raw)
	if err != nil {
		return out, append(problems, ignoredOverride("spec", "the entire patch is ignored: "+err.Error()))
	}
	out.Spec = spec
	return out, append(problems, revertProtectedFields(&out.Spec, base.Spec)...)
}

// PodSpec returns the spec of the broker pods, including the accepted overrides.
func PodSpec(b *v1alpha1.FelixBroker) corev1.PodSpec {
	template, _ := podTemplate(b, "")
	return template.Spec
}

// mergeMetadata adds the user's labels or annotations (extra) to the operator's (own). It appends a Problem for each
// attempt to override one of the operator's keys.
func mergeMetadata(field string, own, extra map[string]string, problems []Problem) (map[string]string, []Problem) {
	out := maps.Clone(own)
	for _, k := range slices.Sorted(maps.Keys(extra)) {
		if v, reserved := own[k]; reserved && v != extra[k] {
			problems = append(problems, ignoredOverride(field+"["+k+"]", fmt.Sprintf("override ignored: the operator requires the value %q", v)))
			continue
		}
		out[k] = extra[k]
	}
	return out, problems
}

// patchPodSpec applies a strategic merge patch. It fails if the result has unknown fields or no broker container.
func patchPodSpec(base corev1.PodSpec, patch []byte) (corev1.PodSpec, error) {
	original, err := json.Marshal(base)
	if err != nil {
		return corev1.PodSpec{}, fmt.Errorf("encode the base pod spec: %w", err)
	}
	result, err := strategicpatch.StrategicMergePatch(original, patch, corev1.PodSpec{})
	if err != nil {
		return corev1.PodSpec{}, fmt.Errorf("strategic merge failed: %w", err)
	}
	var spec corev1.PodSpec
	if err := yaml.UnmarshalStrict(result, &spec); err != nil {
		return corev1.PodSpec{}, fmt.Errorf("the result is not a valid pod spec: %w", err)
	}
	if !slices.ContainsFunc(spec.Containers, isBrokerContainer) {
		return corev1.PodSpec{}, errBrokerContainerRemoved
	}
	return spec, nil
}

var errBrokerContainerRemoved = errors.New("container " + Container + " cannot be removed")

func isBrokerContainer(c corev1.Container) bool { return c.Name == Container }

// revertProtectedFields reverts overrides of the fields that the operator depends on, and returns a Problem for each.
func revertProtectedFields(spec *corev1.PodSpec, base corev1.PodSpec) []Problem {
	var problems []Problem
	report := func(field, message string) { problems = append(problems, ignoredOverride("spec."+field, message)) }

	if spec.ServiceAccountName != base.ServiceAccountName || spec.DeprecatedServiceAccount != base.DeprecatedServiceAccount {
		spec.ServiceAccountName, spec.DeprecatedServiceAccount = base.ServiceAccountName, base.DeprecatedServiceAccount
		report("serviceAccountName", "override ignored: brokers need ServiceAccount "+base.ServiceAccountName+" to review client tokens")
	}
	if minimum := base.TerminationGracePeriodSeconds; spec.TerminationGracePeriodSeconds == nil || *spec.TerminationGracePeriodSeconds < *minimum {
		spec.TerminationGracePeriodSeconds = minimum
		report("terminationGracePeriodSeconds", "override ignored: a broker may need "+formatSeconds(*minimum)+" to transfer leadership and shut down")
	}
	for _, name := range protectVolumes(spec, base) {
		report("volumes["+name+"]", "override ignored: the operator manages the volumes for data, configuration and credentials")
	}

	c := &spec.Containers[slices.IndexFunc(spec.Containers, isBrokerContainer)]
	own := base.Containers[slices.IndexFunc(base.Containers, isBrokerContainer)]
	prefix := "containers[" + Container + "]."
	if !equality.Semantic.DeepEqual(c.Ports, own.Ports) {
		c.Ports = own.Ports
		report(prefix+"ports", "override ignored: Services and peer brokers depend on these ports")
	}
	if !slices.Equal(c.Args, own.Args) {
		c.Args = own.Args
		report(prefix+"args", "override ignored: the arguments set the broker's identity and addresses")
	}
	for _, name := range protectMounts(c, own) {
		report(prefix+"volumeMounts["+name+"]", "override ignored: the broker configuration depends on this mount")
	}
	for _, name := range protectEnv(c, own) {
		report(prefix+"env["+name+"]", "override ignored: the operator reserves this variable for the broker's arguments")
	}
	return problems
}

// protectVolumes restores the operator's volumes, and removes a volume whose name conflicts with the PVC's.
func protectVolumes(spec *corev1.PodSpec, base corev1.PodSpec) (changed []string) {
	for _, own := range base.Volumes {
		if restoreElement(&spec.Volumes, own, func(v corev1.Volume) bool { return v.Name == own.Name }, insertLast) {
			changed = append(changed, own.Name)
		}
	}
	isData := func(v corev1.Volume) bool { return v.Name == DataClaim }
	if !slices.ContainsFunc(base.Volumes, isData) && slices.ContainsFunc(spec.Volumes, isData) {
		spec.Volumes = slices.DeleteFunc(spec.Volumes, isData)
		changed = append(changed, DataClaim)
	}
	return changed
}

func protectMounts(c *corev1.Container, own corev1.Container) (changed []string) {
	for _, m := range own.VolumeMounts {
		if restoreElement(&c.VolumeMounts, m, func(o corev1.VolumeMount) bool { return o.MountPath == m.MountPath }, insertLast) {
			changed = append(changed, m.Name)
		}
	}
	return changed
}

// protectEnv restores the environment variables that the broker's arguments reference. The user may override other
// variables, including GOMEMLIMIT.
func protectEnv(c *corev1.Container, own corev1.Container) (changed []string) {
	for _, e := range own.Env {
		if e.ValueFrom == nil {
			continue
		}
		if restoreElement(&c.Env, e, func(o corev1.EnvVar) bool { return o.Name == e.Name }, insertFirst) {
			changed = append(changed, e.Name)
		}
	}
	return changed
}

// insertPosition is the end of a list at which restoreElement inserts a missing element. The position matters because
// an environment variable must precede the variables that reference it.
type insertPosition bool

const (
	insertLast  insertPosition = false
	insertFirst insertPosition = true
)

// restoreElement replaces the matching element with own, or inserts own, and reports whether the list changed.
func restoreElement[T any](list *[]T, own T, same func(T) bool, missing insertPosition) bool {
	i := slices.IndexFunc(*list, same)
	switch {
	case i < 0 && missing == insertFirst:
		*list = slices.Concat([]T{own}, *list)
	case i < 0:
		*list = append(*list, own)
	case !equality.Semantic.DeepEqual((*list)[i], own):
		(*list)[i] = own
	default:
		return false
	}
	return true
}

func ignoredOverride(field, message string) Problem {
	return Problem{
		Condition: v1alpha1.ConditionPodTemplateAccepted, Field: "spec.podTemplate." + field,
		Reason: v1alpha1.ReasonRefused, Message: message,
	}
}
