package main

import (
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
)

// clusterDomain returns the cluster's DNS domain from a pod's resolv.conf, or "" if the kubelet did not write the file.
// The kubelet's search list starts with NAMESPACE.svc.DOMAIN, svc.DOMAIN and DOMAIN.
func clusterDomain(resolvConf string) string {
	for line := range strings.Lines(resolvConf) {
		f := strings.Fields(line)
		if len(f) < 4 || f[0] != "search" || f[2] != "svc."+f[3] {
			continue
		}
		if domain := strings.TrimSuffix(f[3], "."); len(validation.IsDNS1123Subdomain(domain)) == 0 {
			return domain
		}
	}
	return ""
}
