package felix

import (
	"cmp"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker"
)

type httpOptions broker.HTTP

func (o *httpOptions) register(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&o.Listen, "http", "", "TCP address of the HTTP data API, such as :5080; with --dev, plain HTTP on loopback")
	f.BoolVar(&o.Plaintext, "http-plaintext", false, "serve the HTTP data API without TLS, behind a proxy that terminates it")
	f.StringArrayVar(&o.AllowedOrigins, "http-origin", nil, "origin whose web pages may use the HTTP data API (CORS), or * for all; may be repeated")
}

func (o *httpOptions) apply(cfg *broker.Config) error {
	if cfg.HTTP == nil && o.Listen == "" {
		if o.Plaintext || o.AllowedOrigins != nil {
			return usagef("--http-plaintext and --http-origin require --http")
		}
		return nil
	}
	h := cmp.Or(cfg.HTTP, &broker.HTTP{})
	h.Listen, h.Plaintext = cmp.Or(o.Listen, h.Listen), o.Plaintext || h.Plaintext
	if o.AllowedOrigins != nil {
		h.AllowedOrigins = o.AllowedOrigins
	}
	cfg.HTTP = h
	return nil
}
