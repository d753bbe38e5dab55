package desired

import (
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"felix.dev/felix/api/v1alpha1"
)

const (
	volumeAdminTLS = "admin-tls"
	volumeStoreCA  = "s3-ca"
	adminTLSDir    = "/etc/felix/tls/admin"
	storeCADir     = "/etc/felix/tls/s3"
)

// jobStep is a subcommand of `felix backup`. It runs in a container of the same name.
type jobStep struct {
	command string
	flags   []string
}

// jobSettings are the parts of spec.backup or spec.restore that configure a Job.
type jobSettings struct {
	field     string // name of the spec field: "backup" or "restore"
	location  *v1alpha1.BackupLocation
	resources v1alpha1.Resources
	timeout   time.Duration
	overrides *v1alpha1.JobPodTemplate
}

// jobPod returns a pod that runs steps in order. Every step but the last is an init container.
func jobPod(b *v1alpha1.FelixBroker, s jobSettings, steps ...jobStep) *corev1.PodTemplateSpec {
	pod, _ := overriddenJobPod(b, s) // jobProblems reports the ignored overrides
	pod.Annotations = jobAnnotations(pod.Annotations, steps)
	spec := &pod.Spec
	common := spec.Containers[0]
	common.Env = bypassProxy(common.Env)
	spec.Containers = nil
	for _, step := range steps {
		common.Name, common.Args = step.command, step.args(s.location)
		spec.InitContainers = append(spec.InitContainers, spec.Containers...)
		spec.Containers = []corev1.Container{common}
	}
	return pod
}

// overriddenJobPod merges the Job's podTemplate into baseJobPod, and returns a problem for each ignored override.
func overriddenJobPod(b *v1alpha1.FelixBroker, s jobSettings) (pod *corev1.PodTemplateSpec, problems []Problem) {
	pod = baseJobPod(b, s.location, s.resources)
	return pod, overridePod(pod, s.field, JobSelector(b), s.overrides)
}

// overridePod merges o, the podTemplate of the named spec field, into pod. It preserves the labels of selector.
func overridePod(pod *corev1.PodTemplateSpec, field string, selector map[string]string, o *v1alpha1.JobPodTemplate) []Problem {
	if o == nil {
		return nil
	}
	own, problems := mergeMetadata("labels", selector, o.Labels, nil)
	maps.Copy(pod.Labels, own)
	maps.Copy(pod.Annotations, o.Annotations)
	if o.Spec != nil && len(o.Spec.Raw) > 0 {
		problems = append(problems, patchJobPod(&pod.Spec, o.Spec.Raw)...)
	}
	for i := range problems {
		problems[i].Field = "spec." + field + strings.TrimPrefix(problems[i].Field, "spec")
	}
	return problems
}

func patchJobPod(base *corev1.PodSpec, patch []byte) (problems []Problem) {
	spec, err := patchPodSpec(*base, patch)
	switch {
	case err != nil:
		return []Problem{ignoredOverride("spec", "the entire patch is ignored: "+err.Error())}
	case len(spec.Containers) > 1:
		return []Problem{ignoredOverride("spec.containers", "the entire patch is ignored: the only container is "+Container+"; add sidecars as init containers")}
	}
	if spec.ServiceAccountName != base.ServiceAccountName || spec.DeprecatedServiceAccount != "" {
		spec.ServiceAccountName, spec.DeprecatedServiceAccount = base.ServiceAccountName, ""
		problems = append(problems, ignoredOverride("spec.serviceAccountName", "override ignored: the pod uses the brokers' ServiceAccount"))
	}
	if spec.RestartPolicy != base.RestartPolicy {
		spec.RestartPolicy = base.RestartPolicy
		problems = append(problems, ignoredOverride("spec.restartPolicy", "override ignored: the operator sets the restart policy"))
	}
	if len(spec.Containers[0].Args) > 0 {
		problems = append(problems, ignoredOverride("spec.containers["+Container+"].args", "override ignored: the operator sets the arguments of each step"))
	}
	*base = spec
	return problems
}

// baseJobPod returns a Job's pod with one container and no arguments. The pod inherits the settings that let the
// brokers run in this namespace. It authenticates with the operator's certificate, because a ServiceAccount token
// covers only one tenant.
func baseJobPod(b *v1alpha1.FelixBroker, location *v1alpha1.BackupLocation, resources v1alpha1.Resources) *corev1.PodTemplateSpec {
	template, _ := podTemplate(b, "")
	brokers := &template.Spec
	broker := &brokers.Containers[slices.IndexFunc(brokers.Containers, isBrokerContainer)]
	maps.Copy(template.Labels, JobSelector(b))
	delete(template.Annotations, AnnotationConfigHash)
	spec := corev1.PodSpec{
		RestartPolicy: corev1.RestartPolicyNever, ServiceAccountName: brokers.ServiceAccountName,
		AutomountServiceAccountToken: new(false), EnableServiceLinks: new(false), SecurityContext: brokers.SecurityContext,
		ImagePullSecrets: brokers.ImagePullSecrets, Tolerations: brokers.Tolerations, NodeSelector: brokers.NodeSelector,
		PriorityClassName: brokers.PriorityClassName, RuntimeClassName: brokers.RuntimeClassName, SchedulerName: brokers.SchedulerName,
		DNSPolicy: brokers.DNSPolicy, DNSConfig: brokers.DNSConfig, HostAliases: brokers.HostAliases,
		Volumes: []corev1.Volume{secretVolume(volumeAdminTLS, OperatorSecretName(b))},
	}
	if a := brokers.Affinity; a != nil && a.NodeAffinity != nil {
		spec.Affinity = &corev1.Affinity{NodeAffinity: a.NodeAffinity}
	}
	mounts := []corev1.VolumeMount{{Name: volumeAdminTLS, MountPath: adminTLSDir, ReadOnly: true}}
	if location.CAConfigMap != "" {
		mounts = append(mounts, corev1.VolumeMount{Name: volumeStoreCA, MountPath: storeCADir, ReadOnly: true})
		spec.Volumes = append(spec.Volumes, corev1.Volume{Name: volumeStoreCA, VolumeSource: corev1.VolumeSource{
			ConfigMap: &corev1.ConfigMapVolumeSource{LocalObjectReference: corev1.LocalObjectReference{Name: location.CAConfigMap}},
		}})
	}
	spec.Containers = []corev1.Container{{
		Name: Container, Image: broker.Image, ImagePullPolicy: broker.ImagePullPolicy,
		Env: append(proxyEnv(broker.Env), jobEnv(b, location)...), Resources: jobResources(resources), VolumeMounts: mounts,
		SecurityContext: broker.SecurityContext, TerminationMessagePolicy: corev1.TerminationMessageFallbackToLogsOnError,
	}}
	return &corev1.PodTemplateSpec{ObjectMeta: template.ObjectMeta, Spec: spec}
}

func (s jobStep) args(location *v1alpha1.BackupLocation) []string {
	args := append([]string{"backup", s.command, location.URL}, s.flags...)
	if location.Endpoint != "" {
		args = append(args, "--s3-endpoint="+location.Endpoint)
	}
	if location.Region != "" {
		args = append(args, "--s3-region="+location.Region)
	}
	if location.CAConfigMap != "" {
		args = append(args, "--s3-ca-file="+storeCADir+"/"+caKey)
	}
	return escapeArgs(args)
}

// escapeArgs escapes "$" in place, because the kubelet would replace $(NAME) with a value that may be a credential.
func escapeArgs(args []string) []string {
	for i := range args {
		args[i] = strings.ReplaceAll(args[i], "$", "$$")
	}
	return args
}

func jobEnv(b *v1alpha1.FelixBroker, location *v1alpha1.BackupLocation) []corev1.EnvVar {
	env := []corev1.EnvVar{
		{Name: "FELIX_ADMIN", Value: "https://" + adminHost(b) + portSuffix(PortAdmin)},
		{Name: "FELIX_CA_FILE", Value: adminTLSDir + "/" + caKey},
		{Name: "FELIX_CERT_FILE", Value: adminTLSDir + "/" + corev1.TLSCertKey},
		{Name: "FELIX_KEY_FILE", Value: adminTLSDir + "/" + corev1.TLSPrivateKeyKey},
	}
	if location.CredentialsSecret == "" {
		return env
	}
	fromSecret := func(key string, optional bool) corev1.EnvVar {
		return corev1.EnvVar{Name: key, ValueFrom: &corev1.EnvVarSource{SecretKeyRef: &corev1.SecretKeySelector{
			LocalObjectReference: corev1.LocalObjectReference{Name: location.CredentialsSecret}, Key: key, Optional: &optional,
		}}}
	}
	return append(env,
		fromSecret("AWS_ACCESS_KEY_ID", false), fromSecret("AWS_SECRET_ACCESS_KEY", false), fromSecret("AWS_SESSION_TOKEN", true),
		// If the access keys are empty, the AWS SDK must not fall back to the node's IAM role.
		corev1.EnvVar{Name: "AWS_EC2_METADATA_DISABLED", Value: "true"})
}

func jobResources(r v1alpha1.Resources) corev1.ResourceRequirements {
	if len(r.Requests)+len(r.Limits) > 0 {
		return corev1.ResourceRequirements{Requests: r.Requests.DeepCopy(), Limits: r.Limits.DeepCopy()}
	}
	return corev1.ResourceRequirements{
		Requests: corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("50m"), corev1.ResourceMemory: resource.MustParse("256Mi")},
		Limits:   corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("1Gi")},
	}
}
