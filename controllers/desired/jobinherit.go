package desired

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"felix.dev/felix/api/v1alpha1"
)

const serviceDomains = ".svc,.svc.cluster.local"

// appArmorPrefix is the prefix of the per-container AppArmor annotations. The API server rejects a pod whose annotation
// names a container that does not exist.
const appArmorPrefix = "container.apparmor.security.beta.kubernetes.io/"

// jobAnnotations adapts pod annotations for a Job. An AppArmor annotation for the broker container is replaced by one
// for each step's container.
func jobAnnotations(annotations map[string]string, steps []jobStep) map[string]string {
	out := map[string]string{}
	for key, value := range annotations {
		switch {
		case key == appArmorPrefix+Container:
			for _, step := range steps {
				out[appArmorPrefix+step.command] = value
			}
		case !strings.HasPrefix(key, appArmorPrefix):
			out[key] = value
		}
	}
	return out
}

func isProxyVariable(e corev1.EnvVar) bool {
	return slices.Contains([]string{"HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY"}, strings.ToUpper(e.Name))
}

// proxyEnv returns the brokers' proxy variables and the variables that they reference. All other variables are omitted,
// because they configure the broker or may name files that a Job does not mount.
func proxyEnv(env []corev1.EnvVar) (out []corev1.EnvVar) {
	for _, e := range slices.Backward(env) {
		references := func(later corev1.EnvVar) bool { return strings.Contains(later.Value, "$("+e.Name+")") }
		if isProxyVariable(e) || slices.ContainsFunc(out, references) {
			out = append(out, e)
		}
	}
	slices.Reverse(out)
	return out
}

// bypassProxy adds the Service domains to NO_PROXY if env has a proxy variable. A proxy usually cannot reach the
// brokers or an in-cluster object store.
func bypassProxy(env []corev1.EnvVar) []corev1.EnvVar {
	if !slices.ContainsFunc(env, isProxyVariable) {
		return env
	}
	// Go prefers NO_PROXY to no_proxy. The user's variable may come from a ConfigMap, so its value cannot be edited
	// here. Instead, rename that variable and reference it from the new NO_PROXY.
	const upper, lower = "NO_PROXY", "no_proxy"
	named := func(name string) func(corev1.EnvVar) bool {
		return func(e corev1.EnvVar) bool { return e.Name == name }
	}
	env = slices.Clone(env)
	hosts := serviceDomains
	if i := slices.IndexFunc(env, named(upper)); i >= 0 {
		env[i].Name, hosts = "USER_"+upper, "$(USER_"+upper+"),"+hosts
	} else if slices.ContainsFunc(env, named(lower)) {
		hosts = "$(" + lower + ")," + hosts
	}
	return append(env, corev1.EnvVar{Name: upper, Value: hosts})
}

func adminHost(b *v1alpha1.FelixBroker) string {
	return AdminServiceName(b) + "." + b.Namespace + ".svc"
}
