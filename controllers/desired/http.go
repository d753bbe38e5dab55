package desired

import (
	corev1 "k8s.io/api/core/v1"

	"felix.dev/felix/api/v1alpha1"
)

const portNameHTTP = "http"

type configHTTP struct {
	Listen         string   `json:"listen"`
	Plaintext      bool     `json:"plaintext,omitempty"`
	AllowedOrigins []string `json:"allowed_origins,omitempty"`
}

func httpConfig(h *v1alpha1.HTTPListener) *configHTTP {
	if h == nil {
		return nil
	}
	return &configHTTP{Listen: portSuffix(h.Port), Plaintext: h.Plaintext, AllowedOrigins: h.AllowedOrigins}
}

func httpServiceName(b *v1alpha1.FelixBroker) string { return b.Name + "-http" }

// httpService returns the Service for the HTTP API. The Service targets the port by name, so that during a rollout it
// routes only to the pods that already serve the API.
func httpService(b *v1alpha1.FelixBroker) *corev1.Service {
	p := tcpPort(portNameHTTP, b.Spec.HTTP.Port)
	if !b.Spec.HTTP.Plaintext {
		p.AppProtocol = new("https")
	}
	s := dataService(b, httpServiceName(b))
	s.Spec.Ports = []corev1.ServicePort{p}
	return s
}
