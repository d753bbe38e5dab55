package metrics

import "github.com/prometheus/client_golang/prometheus"

// CollectOIDC registers a gauge of the OIDC issuers whose keys could not be fetched. The callback returns their number
// at each scrape and must not block.
func (m *Metrics) CollectOIDC(failing func() int) error {
	return register(m.reg, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "felix_oidc_failing_issuers", Help: "OIDC issuers whose keys were not obtained by the last fetch.",
	}, func() float64 { return float64(failing()) }))
}
