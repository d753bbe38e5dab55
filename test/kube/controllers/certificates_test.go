//go:build controllers

package controllers

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/desired"
	"felix.dev/felix/controllers/pki"
)

// tlsPeer is a broker or the operator, with its certificates.
type tlsPeer struct {
	trusts []*x509.Certificate
	leaves map[string]*x509.Certificate // "server" and "peer" for a broker, or "operator"
}

// loadPeer reads certificates from Secrets, as a pod that mounts them would.
func (l *testEnv) loadPeer(b *v1alpha1.FelixBroker, names ...string) (tlsPeer, error) {
	p := tlsPeer{leaves: map[string]*x509.Certificate{}}
	for _, name := range names {
		var secret corev1.Secret
		key := types.NamespacedName{Namespace: l.namespace, Name: b.Name + "-" + name + "-tls"}
		if err := l.client.Get(l.Context(), key, &secret); err != nil {
			return p, err
		}
		leaf, err := certificates(secret.Data[pki.KeyCert])
		if err != nil {
			return p, err
		}
		p.leaves[name] = leaf[0]
		if p.trusts, err = certificates(secret.Data[pki.KeyBundle]); err != nil {
			return p, err
		}
	}
	return p, nil
}

func certificates(text []byte) ([]*x509.Certificate, error) {
	var all []*x509.Certificate
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		all = append(all, c)
	}
	if len(all) == 0 {
		return nil, errors.New("no certificate in PEM")
	}
	return all, nil
}

// verify returns an error if p does not trust leaf.
func (p tlsPeer) verify(leaf *x509.Certificate) error {
	roots := x509.NewCertPool()
	for _, c := range p.trusts {
		roots.AddCert(c)
	}
	_, err := leaf.Verify(x509.VerifyOptions{Roots: roots, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}})
	return err
}

// peerSet is all TLS peers of a FelixBroker, each with the files that it last loaded.
type peerSet struct {
	mu      sync.Mutex
	parties map[string]tlsPeer
}

// handshakes verifies the certificates between every pair of peers.
func (w *peerSet) handshakes() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for x, p := range w.parties {
		for y, q := range w.parties {
			for name, leaf := range q.leaves {
				if err := p.verify(leaf); err != nil {
					return fmt.Errorf("%s does not take the %s certificate of %s: %w", x, name, y, err)
				}
			}
		}
	}
	return nil
}

func serials(certs []*x509.Certificate) []string {
	var out []string
	for _, c := range certs {
		out = append(out, c.SerialNumber.Text(16))
	}
	slices.Sort(out)
	return out
}

// mount reloads the brokers' files one at a time and reports the loaded certificates. A failed handshake fails the
// test.
func (l *testEnv) mount(b *v1alpha1.FelixBroker) *peerSet {
	w := &peerSet{parties: map[string]tlsPeer{}}
	l.background("files", func(ctx context.Context) error {
		tick := time.NewTicker(100 * time.Millisecond)
		defer tick.Stop()
		for turn := 0; ; turn++ {
			select {
			case <-ctx.Done():
				return nil
			case <-tick.C:
			}
			who := []string{"fx-0", "fx-1", "fx-2"}[turn%3]
			p, err := l.loadPeer(b, "server", "peer")
			// The operator needs no report of its own certificate, because it reloads it on every reconcile.
			operator, operatorErr := l.loadPeer(b, "operator")
			if err := errors.Join(err, operatorErr); err != nil {
				if ctx.Err() != nil || l.Context().Err() != nil {
					return nil
				}
				return err
			}
			w.mu.Lock()
			w.parties[who], w.parties["operator"] = p, operator
			w.mu.Unlock()
			if err := w.handshakes(); err != nil {
				return err
			}
			facts := admin.BrokerFacts{}
			for _, name := range slices.Sorted(maps.Keys(p.leaves)) {
				facts.Certificates = append(facts.Certificates, admin.Certificate{
					Name: name, Serial: p.leaves[name].SerialNumber.Text(16), NotAfter: p.leaves[name].NotAfter, Trusts: serials(p.trusts),
				})
			}
			l.brokers(b).SetFacts(who, facts)
		}
	})
	return w
}

func TestCARotationCausesNoFailedHandshake(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	l.settled(b)
	l.mount(b)
	was := l.uids(b)
	before, err := l.loadPeer(b, "peer")
	l.must(err)
	l.edit(b, func(b *v1alpha1.FelixBroker) {
		b.Annotations = map[string]string{pki.RotateAnnotation: "now"}
	})
	l.eventually("only another authority is trusted", func() error {
		now, err := l.loadPeer(b, "peer")
		if err != nil {
			return err
		}
		if len(now.trusts) != 1 || now.trusts[0].Equal(before.trusts[0]) {
			return fmt.Errorf("trusted are %v, was %v", serials(now.trusts), serials(before.trusts))
		}
		return now.verify(now.leaves["peer"])
	})
	l.until(b, "CertificatesValid=True")
	l.settled(b)
	if gone := changed(was, l.uids(b)); len(gone) > 0 {
		t.Errorf("replaced: %v", gone)
	}
	var bundle corev1.ConfigMap
	l.must(l.client.Get(l.Context(), types.NamespacedName{Namespace: l.namespace, Name: desired.CAName(b)}, &bundle))
	now, err := l.loadPeer(b, "peer")
	l.must(err)
	shown, err := certificates([]byte(bundle.Data[pki.KeyBundle]))
	if err != nil || !slices.Equal(serials(shown), serials(now.trusts)) {
		t.Errorf("clients are shown %v: %v", serials(shown), err)
	}
}

func TestLostCAIsReplaced(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	l.settled(b)
	l.mount(b)
	before, err := l.loadPeer(b, "peer")
	l.must(err)
	l.must(l.client.Delete(l.Context(), &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: l.namespace, Name: desired.CAName(b)}}))
	l.eventually("there is another authority", func() error {
		now, err := l.loadPeer(b, "peer")
		if err != nil {
			return err
		}
		if len(now.trusts) != 1 || now.trusts[0].Equal(before.trusts[0]) {
			return fmt.Errorf("trusted are %v", serials(now.trusts))
		}
		return nil
	})
	l.settled(b)
}

func TestExternalCertificateIsTrusted(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker(func(b *v1alpha1.FelixBroker) {
		b.Spec.TLS.Mode, b.Spec.TLS.SecretName = v1alpha1.TLSSecret, "mine"
	}))
	l.until(b, "CertificatesValid=False/SecretMissing")
	// Use the certificates of another FelixBroker.
	giver := l.create(l.newBroker(single, func(b *v1alpha1.FelixBroker) { b.Name = "giver" }))
	l.settled(giver)
	give := func() []byte {
		var theirs corev1.Secret
		l.must(l.client.Get(l.Context(), types.NamespacedName{Namespace: l.namespace, Name: "giver-server-tls"}, &theirs))
		mine := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: l.namespace, Name: "mine"}, Data: theirs.Data}
		if err := l.client.Create(l.Context(), mine); err != nil {
			mine.ResourceVersion = ""
			l.must(l.client.Update(l.Context(), mine))
		}
		return theirs.Data[pki.KeyBundle]
	}
	ca := give()
	trusted := func(ca []byte) func() error {
		return func() error {
			for _, key := range []client.ObjectKey{{Namespace: l.namespace, Name: desired.OperatorSecretName(b)}} {
				var secret corev1.Secret
				if err := l.client.Get(l.Context(), key, &secret); err != nil {
					return err
				}
				if !bytes.Contains(secret.Data[pki.KeyBundle], bytes.TrimSpace(ca)) {
					return fmt.Errorf("%s does not trust it", key.Name)
				}
			}
			var bundle corev1.ConfigMap
			if err := l.client.Get(l.Context(), types.NamespacedName{Namespace: l.namespace, Name: desired.CAName(b)}, &bundle); err != nil {
				return err
			}
			if !strings.Contains(bundle.Data[pki.KeyBundle], strings.TrimSpace(string(ca))) {
				return errors.New("clients are not told of it")
			}
			return nil
		}
	}
	l.eventually("its authority is trusted", trusted(ca))
	l.until(b, "CertificatesValid=True")
	// Replace the user's CA.
	l.must(l.client.Delete(l.Context(), &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: l.namespace, Name: desired.CAName(giver)}}))
	l.must(l.client.Delete(l.Context(), &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: l.namespace, Name: "giver-server-tls"}}))
	l.must(l.client.Delete(l.Context(), &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: l.namespace, Name: "giver-peer-tls"}}))
	l.must(l.client.Delete(l.Context(), &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: l.namespace, Name: "giver-operator-tls"}}))
	var other []byte
	l.eventually("there is another", func() error {
		var theirs corev1.Secret
		if err := l.client.Get(l.Context(), types.NamespacedName{Namespace: l.namespace, Name: "giver-server-tls"}, &theirs); err != nil {
			return err
		}
		if other = theirs.Data[pki.KeyBundle]; bytes.Equal(other, ca) {
			return errors.New("it is the same")
		}
		return nil
	})
	other = give()
	l.eventually("the new authority is trusted", trusted(other))
}
