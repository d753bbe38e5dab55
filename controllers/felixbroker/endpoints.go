package felixbroker

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
	"felix.dev/felix/controllers/pki"
)

// observeEndpoints collects the Services and, for NodePort listeners, the node addresses that the status reports.
func (r *Reconciler) observeEndpoints(ctx context.Context, b *v1alpha1.FelixBroker, o *outcome) error {
	var services corev1.ServiceList
	if err := r.cfg.Client.List(ctx, &services, client.InNamespace(b.Namespace), client.MatchingLabels(desired.Selector(b))); err != nil {
		return fmt.Errorf("list Services: %w", err)
	}
	o.services = services.Items
	slices.SortFunc(o.services, func(x, y corev1.Service) int {
		if x.Name < y.Name {
			return -1
		}
		return 1
	})
	if !slices.ContainsFunc(desired.ExposedListeners(b), func(l v1alpha1.Listener) bool { return l.Type == v1alpha1.ListenerNodePort }) {
		return nil
	}
	const key = "Nodes"
	p := r.pollStateOf(b)
	if !r.readRecently(b, key, idlePolls) {
		nodes, err := r.listNodes(ctx)
		if err != nil && !errors.Is(err, errNodesForbidden) {
			return err
		}
		p.nodeAddresses = nil
		for i := range nodes {
			if address := addressOf(&nodes[i]); address != "" {
				p.nodeAddresses = append(p.nodeAddresses, address)
			}
		}
		slices.Sort(p.nodeAddresses)
		r.markRead(b, key)
	}
	o.nodeAddresses = p.nodeAddresses
	return nil
}

func addressOf(node *corev1.Node) string {
	for _, kind := range []corev1.NodeAddressType{corev1.NodeExternalIP, corev1.NodeInternalIP} {
		for _, a := range node.Status.Addresses {
			if a.Type == kind {
				return a.Address
			}
		}
	}
	return ""
}

// parseCertificate returns the serial number and validity of the first certificate in a PEM file.
func parseCertificate(name string, text []byte) (pki.Certificate, bool) {
	block, _ := pem.Decode(text)
	if block == nil {
		return pki.Certificate{}, false
	}
	c, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return pki.Certificate{}, false
	}
	return pki.Certificate{Name: name, Serial: c.SerialNumber.Text(16), NotBefore: c.NotBefore, NotAfter: c.NotAfter}, true
}
