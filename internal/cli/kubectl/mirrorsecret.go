package kubectl

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/desired"
	"felix.dev/felix/controllers/pki"
	"felix.dev/felix/internal/cli/clusterops"
	"felix.dev/felix/internal/cli/kubectl/decide"
	"felix.dev/felix/internal/cli/kubectl/kube"
	"felix.dev/felix/internal/text/usertext"
)

// maxCutoffAhead is how far a revocation's default cutoff can lie in the future, with an allowance for clock skew. A
// certificate that starts even later would escape the next revocation.
const maxCutoffAhead = 2 * time.Minute

func (a *app) mirrorSecretCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "secret [NAME]", Short: "Print the Secret that another cluster needs to mirror this one",
		Long: `Print a Secret for spec.mirror.sourceSecret of another FelixBroker. It contains the address of this
cluster's admin API, its CA and a new client certificate.

The certificate can read all data and demote every stream. To revoke all such certificates, run
'kubectl felix token revoke --subject felix://mirror', and then create new Secrets.`,
		Example: "  kubectl felix mirror secret --context east | kubectl apply --context west -f -",
		Args:    argCount(0, 1),
	}
	name := cmd.Flags().String("name", "", "name of the Secret (default NAME-source)")
	addrs := cmd.Flags().StringSlice("address", nil, "HOST:PORT at which the mirror reaches the admin API (default from spec.mirrorAccess)")
	validFor := cmd.Flags().Duration("valid-for", 365*24*time.Hour, "lifetime of the certificate")
	a.registerBrokerCompletion(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *validFor <= 0 {
			return usagef("--valid-for must be positive")
		}
		for _, addr := range *addrs {
			if host, port, err := net.SplitHostPort(addr); err != nil || host == "" || port == "" || strings.Contains(addr, "/") {
				return usagef("invalid --address %q: expected HOST:PORT", addr)
			}
		}
		api, b, err := a.connectTo(cmd.Context(), args)
		if err != nil {
			return err
		}
		if len(*addrs) == 0 {
			host, err := mirrorAccessHost(cmd.Context(), api, b)
			if err != nil {
				return err
			}
			*addrs = []string{net.JoinHostPort(host, strconv.Itoa(int(desired.PortAdmin)))}
		}
		return a.printMirrorSecret(cmd.Context(), api, b, cmp.Or(*name, b.Name+"-source"), *addrs, *validFor)
	}
	return cmd
}

// mirrorAccessHost returns the host at which spec.mirrorAccess exposes the admin API.
func mirrorAccessHost(ctx context.Context, api *kube.API, b *v1alpha1.FelixBroker) (string, error) {
	switch access := b.Spec.MirrorAccess; {
	case access == nil:
		return "", fmt.Errorf("the admin API of %s/%s is not exposed to mirrors; set spec.mirrorAccess, or pass --address", b.Namespace, b.Name)
	case len(access.SourceRanges) == 0:
		return desired.AdminServiceName(b) + "." + b.Namespace + ".svc", nil
	}
	s, err := api.MirrorAccessService(ctx, b)
	switch {
	case err != nil:
		return "", err
	case s.Spec.Type == corev1.ServiceTypeNodePort && len(s.Spec.Ports) > 0:
		return "", fmt.Errorf("spec.mirrorAccess uses a node port; pass --address NODE:%d for each node that runs a broker", s.Spec.Ports[0].NodePort)
	case len(s.Status.LoadBalancer.Ingress) == 0:
		return "", fmt.Errorf("the load balancer of Service %s has no address yet; try again, or pass --address", s.Name)
	}
	return cmp.Or(s.Status.LoadBalancer.Ingress[0].Hostname, s.Status.LoadBalancer.Ingress[0].IP), nil
}

// mirrorCutoff returns the earliest NotBefore that the brokers accept in a mirror's certificate, or zero if there is no limit.
func (a *app) mirrorCutoff(ctx context.Context, api *kube.API, b *v1alpha1.FelixBroker) (time.Time, error) {
	var list admin.RevocationList
	q, err := a.connectPods(ctx, api, b)
	if err == nil {
		defer q.close()
		err = q.tryEach(ctx, func(ctx context.Context, c *admin.Client) (err error) {
			list, err = c.Revocations(ctx, admin.RevocationQuery{})
			return err
		})
	}
	now := a.env.Now()
	if err != nil && !admin.IsUnknownPath(err) {
		fmt.Fprintf(a.env.Stderr, "warning: if %s was revoked within the last minute, wait a minute and repeat the command; cannot check that: %s\n",
			clusterops.MirrorSubject, usertext.Escape(err.Error()))
		return now, ctx.Err()
	}
	i := slices.IndexFunc(list.Revocations, func(e admin.Revocation) bool { return e.Subject == clusterops.MirrorSubject })
	if i < 0 {
		return time.Time{}, nil
	}
	cutoff := list.Revocations[i].Cutoff
	switch ahead := cutoff.Sub(now); {
	case ahead > maxCutoffAhead:
		return cutoff, &decide.Refusal{
			Reason: "the brokers reject every mirror certificate that is issued before " + cutoff.UTC().Format(time.RFC3339),
			Remedy: "wait until then, or run 'kubectl felix token lift --subject " + clusterops.MirrorSubject + "' and revoke that subject again without --before",
		}
	case ahead > 0:
		fmt.Fprintf(a.env.Stderr, "the certificate becomes valid in %s, at the cutoff that revokes the earlier ones\n", ahead.Round(time.Second))
	}
	return cutoff, nil
}

func (a *app) printMirrorSecret(ctx context.Context, api *kube.API, b *v1alpha1.FelixBroker, name string, addrs []string, validFor time.Duration) error {
	ca, err := api.Secret(ctx, desired.CAName(b))
	if err != nil {
		return err
	}
	// The operator's bundle also verifies a server certificate that another CA issued.
	operator, err := api.Secret(ctx, desired.OperatorSecretName(b))
	if err != nil {
		return err
	}
	cutoff, err := a.mirrorCutoff(ctx, api, b)
	if err != nil {
		return err
	}
	data, expiry, err := pki.IssueMirrorAfter(ca.Data, cutoff, a.env.Now(), validFor)
	if err != nil {
		return err
	}
	urls := "https://" + strings.Join(addrs, ",https://")
	data[pki.KeyBundle] = operator.Data[pki.KeyBundle]
	data[desired.MirrorContextKey] = fmt.Appendf(nil, "admin: %q\nserver_name: %s\nca_file: %s\ncert_file: %s\nkey_file: %s\n",
		urls, desired.PodHost(b, desired.PodName(b, 0)), pki.KeyBundle, pki.KeyCert, pki.KeyKey)
	fmt.Fprintf(a.env.Stderr, "Secret %s can read and demote all streams of %s until %s\n", name, urls, expiry.UTC().Format(time.DateOnly))
	return a.printEncoded("yaml", &corev1.Secret{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Secret"}, ObjectMeta: metav1.ObjectMeta{Name: name}, Data: data,
	})
}
