package metrics

import "github.com/prometheus/client_golang/prometheus"

// Postgres contains the metrics of PostgreSQL streams. Package pglog updates them.
type Postgres struct {
	Databases    prometheus.Gauge
	Listeners    prometheus.Gauge
	Hints        prometheus.Counter
	Reads        prometheus.Counter
	HistoryReads prometheus.Counter
	Rows         prometheus.Counter
	Trimmed      prometheus.Counter
	Errors       prometheus.Counter
	Commit       prometheus.Histogram
}

// NewPostgres returns Postgres metrics that are not registered.
func NewPostgres() *Postgres { return new(newPostgres(&builder{})) }

func newPostgres(b *builder) Postgres {
	return Postgres{
		Databases:    b.gauge("felix_postgres_databases", "PostgreSQL databases used by this broker's streams."),
		Listeners:    b.gauge("felix_postgres_listeners", "Databases with an active LISTEN connection. The others are only polled."),
		Hints:        b.counter("felix_postgres_notifications_total", "Notifications received from databases."),
		Reads:        b.counter("felix_postgres_reads_total", "Queries for new records, including those that returned none."),
		HistoryReads: b.counter("felix_postgres_history_reads_total", "Pages read from databases for subscriptions behind the tail ring."),
		Rows:         b.counter("felix_postgres_rows_total", "New records read from databases, counted once regardless of the number of subscriptions."),
		Trimmed:      b.counter("felix_postgres_trimmed_records_total", "Records deleted from databases by retention."),
		Errors:       b.counter("felix_postgres_errors_total", "Failed database operations."),
		Commit:       b.latencyHistogram("felix_postgres_commit_seconds", "Latency of transactions that append records published over QUIC."),
	}
}
