package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// CollectRevocationAge registers a gauge of the age of the revocation lists. The callback runs at each scrape and must
// not block.
func (m *Metrics) CollectRevocationAge(age func() time.Duration) error {
	return register(m.reg, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "felix_revocation_list_age_seconds", Help: "Time since the oldest revocation list of this broker or relay was known to be current.",
	}, func() float64 { return age().Seconds() }))
}
