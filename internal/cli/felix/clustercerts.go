package felix

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"time"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker/peer/pki"
)

const (
	defaultCADir    = "cluster-ca"
	defaultCertsDir = "certs"
	day             = 24 * time.Hour
	maxCertDays     = 10 * 365
)

var nodeIDPattern = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$`)

func (a *app) clusterCerts() *cobra.Command {
	cmd := newParentCommand("certs", "Create certificates for mutual TLS between brokers",
		`Create a cluster CA and peer certificates. These commands do not contact a broker.

Brokers authenticate each other with certificates signed by the cluster CA. Each broker needs ca.crt and its own
certificate and key. ca.key is only needed to issue certificates, so store it elsewhere.

You can also use your own CA. Each certificate must allow both server and client authentication. Its DNS names must
include the broker's node ID, or felix-peer for a shared certificate.

Brokers reload changed certificate files on the next connection, without a restart.`,
		`  felix cluster certs init
  felix cluster certs issue felix-0 felix-1 felix-2
  felix serve --cluster --node-id felix-0 --peer-ca certs/felix-0/ca.crt \
      --peer-cert certs/felix-0/node.crt --peer-key certs/felix-0/node.key`)
	cmd.AddCommand(a.clusterCertsInit(), a.clusterCertsIssue())
	return cmd
}

func (a *app) clusterCertsInit() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "init",
		Short: "Create a cluster CA",
		Long: `Create a cluster CA (ca.crt and ca.key) that is valid for ten years. An existing CA is never overwritten, because
the brokers' certificates depend on it.`,
		Example: "  felix cluster certs init --ca-dir /secure/felix-ca",
		Args:    checkArgs(cobra.NoArgs),
	}
	dir := cmd.Flags().String("ca-dir", defaultCADir, "directory for the CA certificate and key")
	cmd.RunE = func(*cobra.Command, []string) error {
		if err := pki.CreateCA(*dir, time.Now()); err != nil {
			return err
		}
		_, err := fmt.Fprintln(a.env.Stdout, filepath.Join(*dir, "ca.crt"))
		return err
	}
	return cmd
}

func (a *app) clusterCertsIssue() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "issue NODE...",
		Short: "Issue peer certificates for brokers",
		Long: `Issue a certificate for each NODE, which must match the broker's --node-id. The command writes node.crt, node.key
and ca.crt to the directory NODE under --out. It overwrites existing files, so run it again to renew a certificate.

Use the name felix-peer to issue one certificate that all brokers can share.`,
		Example: `  felix cluster certs issue felix-0 felix-1 felix-2
  felix cluster certs issue felix-1 --out /etc/felix --days 90`,
		Args: checkArgs(cobra.MinimumNArgs(1)),
	}
	caDir := cmd.Flags().String("ca-dir", defaultCADir, "directory that contains the CA certificate and key")
	out := cmd.Flags().String("out", defaultCertsDir, "output directory")
	days := cmd.Flags().Int("days", int(pki.NodeFor/day), "validity period in days, limited by the CA's expiry")
	cmd.RunE = func(_ *cobra.Command, nodes []string) error {
		if *days < 1 || *days > maxCertDays {
			return usagef("--days %d: expected 1 to %d", *days, maxCertDays)
		}
		for _, node := range nodes {
			if !nodeIDPattern.MatchString(node) {
				return usagef("invalid broker name %q: use at most 63 lowercase letters, digits and inner hyphens", node)
			}
		}
		for _, node := range nodes {
			dir := filepath.Join(*out, node)
			err := pki.IssueFor(*caDir, dir, node, time.Now(), time.Duration(*days)*day)
			if errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("%w (create a CA with 'felix cluster certs init')", err)
			}
			if err != nil {
				return err
			}
			if _, err := fmt.Fprintln(a.env.Stdout, dir); err != nil {
				return err
			}
		}
		return nil
	}
	return cmd
}
