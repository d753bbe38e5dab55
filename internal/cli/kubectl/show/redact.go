package show

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"felix.dev/felix/api/v1alpha1"
)

// Redacted is the text that replaces each removed secret.
const Redacted = "REDACTED"

// secretNamePattern matches the names of variables, annotations and flags that are likely to contain a secret.
var secretNamePattern = regexp.MustCompile(`(?i)(token|password|passwd|passphrase|secret|credential|dsn|api[-_]?key|access[-_]?key|private[-_]?key|authorization)`)

// secretPatterns matches secrets in text: tokens, private keys and values assigned to secret-like names.
var secretPatterns = []*regexp.Regexp{
	regexp.MustCompile(`eyJ[A-Za-z0-9_-]{8,}\.[A-Za-z0-9_-]+\.[A-Za-z0-9_-]*`),
	regexp.MustCompile(`(?s)-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(-----END [A-Z ]*PRIVATE KEY-----|\z)`),
	regexp.MustCompile(`(?i)bearer +[A-Za-z0-9._~+/=-]{8,}`),
	regexp.MustCompile(`LS0tLS1CRUdJT[A-Za-z0-9+/=]{20,}`), // "-----BEGIN" in base64
	regexp.MustCompile(`(?i)(authorization"?[ \t]*[=:][ \t]*"?)((?:[a-z]+ +)?[^\s",}]+)`),
	regexp.MustCompile(`(?i)([a-z0-9_.-]*(?:password|passwd|passphrase|secret|token|api[-_]?key|access[-_]?key|private[-_]?key)"?[ \t]*[=:][ \t]*)("[^"\n]+"|'[^'\n]+'|[^\s"',}]+)`),
}

// harmlessValues are never redacted, whatever their key.
var harmlessValues = []string{"true", "false", "null", "{", "[", "{}", "[]", "|"}

// urlPasswordPattern matches the password in scheme://user:password@host.
var urlPasswordPattern = regexp.MustCompile(`([a-z][a-z0-9+.-]*://[^\s:/@]*):[^\s@/]+@`)

// RedactText replaces recognizable secrets in text.
func RedactText(text string) string {
	text = urlPasswordPattern.ReplaceAllString(text, "$1:"+Redacted+"@")
	for _, r := range secretPatterns {
		text = r.ReplaceAllStringFunc(text, func(found string) string {
			m := r.FindStringSubmatch(found)
			switch {
			case len(m) != 3:
				return Redacted
			case slices.Contains(harmlessValues, m[2]):
				return found
			}
			return m[1] + Redacted
		})
	}
	return text
}

// RedactMeta removes managed fields from an object's metadata and redacts its annotations.
func RedactMeta(m *metav1.ObjectMeta) {
	m.ManagedFields = nil
	redactAnnotations(m.Annotations)
}

func redactAnnotations(all map[string]string) {
	for k, v := range all {
		// The last-applied annotation is an unredacted copy of the object.
		if k == corev1.LastAppliedConfigAnnotation || secretNamePattern.MatchString(k) {
			all[k] = Redacted
			continue
		}
		all[k] = RedactText(v)
	}
}

// RedactBroker redacts a FelixBroker's metadata, its listeners' annotations and all its pod templates.
func RedactBroker(b *v1alpha1.FelixBroker) {
	RedactMeta(&b.ObjectMeta)
	for i := range b.Spec.Listeners {
		redactAnnotations(b.Spec.Listeners[i].Annotations)
	}
	if k := b.Spec.Kafka; k != nil {
		redactAnnotations(k.Annotations)
	}
	if t := b.Spec.PodTemplate; t != nil {
		redactTemplate(t.Annotations, t.Spec)
	}
	if j := b.Spec.Backup; j != nil && j.PodTemplate != nil {
		redactTemplate(j.PodTemplate.Annotations, j.PodTemplate.Spec)
	}
	if m := b.Spec.Mirror; m != nil && m.PodTemplate != nil {
		redactTemplate(m.PodTemplate.Annotations, m.PodTemplate.Spec)
	}
	if a := b.Spec.MirrorAccess; a != nil {
		redactAnnotations(a.Annotations)
	}
	if j := b.Spec.Restore; j != nil && j.PodTemplate != nil {
		redactTemplate(j.PodTemplate.Annotations, j.PodTemplate.Spec)
	}
}

// redactTemplate redacts a pod template. It removes a patch that is not a valid pod spec, because the secrets in such a
// patch cannot be located.
func redactTemplate(annotations map[string]string, patch *runtime.RawExtension) {
	redactAnnotations(annotations)
	if patch == nil {
		return
	}
	var spec corev1.PodSpec
	err := json.Unmarshal(patch.Raw, &spec)
	if err == nil {
		RedactPodSpec(&spec)
		patch.Raw, err = json.Marshal(spec)
	}
	if err != nil {
		patch.Raw = []byte(`"` + Redacted + `: not a valid pod spec"`)
	}
}

// RedactPodSpec redacts the variables, flags and HTTP headers that have secret-like names, and recognizable secrets in
// other variables.
func RedactPodSpec(s *corev1.PodSpec) {
	for _, containers := range [][]corev1.Container{s.InitContainers, s.Containers} {
		for i := range containers {
			redactContainer(&containers[i])
		}
	}
	for i := range s.EphemeralContainers {
		redactContainer((*corev1.Container)(&s.EphemeralContainers[i].EphemeralContainerCommon))
	}
}

func redactContainer(c *corev1.Container) {
	redactEnv(c.Env)
	redactFlags(c.Command)
	redactFlags(c.Args)
	for _, p := range []*corev1.Probe{c.StartupProbe, c.ReadinessProbe, c.LivenessProbe} {
		if p != nil {
			redactHandler(p.Exec, p.HTTPGet)
		}
	}
	if c.Lifecycle == nil {
		return
	}
	for _, h := range []*corev1.LifecycleHandler{c.Lifecycle.PostStart, c.Lifecycle.PreStop} {
		if h != nil {
			redactHandler(h.Exec, h.HTTPGet)
		}
	}
}

// redactHandler redacts the action of a probe or lifecycle hook.
func redactHandler(exec *corev1.ExecAction, get *corev1.HTTPGetAction) {
	if exec != nil {
		redactFlags(exec.Command)
	}
	if get == nil {
		return
	}
	for i := range get.HTTPHeaders {
		if h := &get.HTTPHeaders[i]; isSecretName(h.Name) {
			h.Value = Redacted
		}
	}
}

// redactFlags redacts each argument that follows a flag with a secret-like name.
func redactFlags(args []string) {
	for k := 1; k < len(args); k++ {
		if before := args[k-1]; strings.HasPrefix(before, "-") && !strings.Contains(before, "=") && isSecretName(before) {
			args[k] = Redacted
		}
	}
}

// isSecretName reports whether a flag or variable name suggests a secret, rather than the path of a file that contains one.
func isSecretName(name string) bool {
	return secretNamePattern.MatchString(name) && !strings.HasSuffix(strings.ToUpper(strings.ReplaceAll(name, "-", "_")), "_FILE")
}

func redactEnv(all []corev1.EnvVar) {
	for k := range all {
		if e := &all[k]; e.Value != "" && isSecretName(e.Name) {
			e.Value = Redacted
		} else {
			e.Value = RedactText(e.Value)
		}
	}
}
