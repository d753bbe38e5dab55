package bench

import (
	"context"
	"fmt"
	"io"
	"net/http"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/text/promtext"
)

// maxMetricsBytes limits a metrics response.
const maxMetricsBytes = 256 << 20

// scrape reads the named unlabelled metrics from a broker's admin API.
func scrape(ctx context.Context, c *admin.Client, names ...string) (map[string]float64, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.BaseURL+"/metrics", http.NoBody)
	if err != nil {
		return nil, fmt.Errorf("bench: metrics: %w", err)
	}
	resp, err := c.HTTP.Do(req)
	if err != nil {
		return nil, fmt.Errorf("bench: metrics: %w", err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("bench: metrics: %s", resp.Status)
	}
	return parseMetrics(resp.Body, names...)
}

// parseMetrics extracts the named unlabelled metrics from the Prometheus text format.
func parseMetrics(r io.Reader, names ...string) (map[string]float64, error) {
	text, err := io.ReadAll(io.LimitReader(r, maxMetricsBytes))
	if err != nil {
		return nil, fmt.Errorf("bench: metrics: %w", err)
	}
	series, err := promtext.Select(text, names...)
	if err != nil {
		return nil, fmt.Errorf("bench: %w", err)
	}
	found := map[string]float64{}
	for _, s := range series {
		if len(s.Labels) == 0 {
			found[s.Name] = s.Value
		}
	}
	return found, nil
}
