package felix

import (
	"cmp"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker"
)

type clusterOptions struct {
	isMember bool
	join     []string
	node     string
	zone     string

	listen, advertise string
	ca, cert, key     string
}

func (o *clusterOptions) register(cmd *cobra.Command) {
	f := cmd.Flags()
	f.BoolVar(&o.isMember, "cluster", false, "run in a cluster: rejoin the cluster stored in --data, or bootstrap a new one")
	f.StringSliceVar(&o.join, "join", nil, "peer address (HOST:PORT) of a broker in the cluster to join; implies --cluster; may be repeated")
	f.StringVar(&o.node, "node-id", "", "name of this broker in the cluster (default the host name)")
	f.StringVar(&o.zone, "zone", "", "availability zone of this broker; replicas are spread across zones")
	f.StringVar(&o.listen, "peer-listen", "", "TCP address for connections from other brokers (default \":5002\")")
	f.StringVar(&o.advertise, "peer-advertise", "", "HOST:PORT to advertise to other brokers (the host defaults to that in --advertise)")
	f.StringVar(&o.ca, "peer-ca", "", "PEM file with the cluster's CA certificates")
	f.StringVar(&o.cert, "peer-cert", "", "PEM file with this broker's peer certificate")
	f.StringVar(&o.key, "peer-key", "", "PEM file with the private key for --peer-cert")
}

// apply overrides cfg with the flags that were set.
func (o *clusterOptions) apply(cfg *broker.Config) error {
	cfg.NodeID = cmp.Or(o.node, cfg.NodeID)
	if cfg.Cluster == nil && !o.isMember && len(o.join) == 0 {
		if o.listen+o.advertise+o.ca+o.cert+o.key+o.zone != "" {
			return usagef("--zone and --peer-* require --cluster or --join")
		}
		return nil
	}
	c := broker.Cluster{}
	if cfg.Cluster != nil {
		c = *cfg.Cluster
	}
	if len(o.join) > 0 {
		c.Join = o.join
	}
	c.Zone = cmp.Or(o.zone, c.Zone)
	c.Listen = cmp.Or(o.listen, c.Listen)
	c.Advertise = cmp.Or(o.advertise, c.Advertise)
	c.CAFile = cmp.Or(o.ca, c.CAFile)
	c.CertFile = cmp.Or(o.cert, c.CertFile)
	c.KeyFile = cmp.Or(o.key, c.KeyFile)
	cfg.Cluster = &c
	return nil
}
