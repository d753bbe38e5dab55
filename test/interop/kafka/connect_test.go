//go:build kafka && kafkapeers

package kafka

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kgo"

	"felix.dev/felix/broker/pglog/pgserver"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/proc"
)

// TestConnectWithDebezium captures a table's changes with a distributed worker, which stores its connectors and their
// positions in Felix. After a restart, the worker must continue without another snapshot.
func TestConnectWithDebezium(t *testing.T) {
	addr, rest, db := startFelix(t), testkit.FreeAddr(t), startPostgres(t)
	execute := func(sql string) {
		_, err := db.Exec(t.Context(), sql)
		testkit.Must(t, err)
	}
	config := writeFile(t, "worker.properties", fmt.Sprintf(`bootstrap.servers=%s
listeners=http://%s
group.id=connect
key.converter=org.apache.kafka.connect.json.JsonConverter
value.converter=org.apache.kafka.connect.json.JsonConverter
value.converter.schemas.enable=false
config.storage.topic=connect-configs
config.storage.replication.factor=1
offset.storage.topic=connect-offsets
offset.storage.replication.factor=1
status.storage.topic=connect-status
status.storage.replication.factor=1
plugin.discovery=service_load
scheduled.rebalance.max.delay.ms=0
`, addr, rest))
	startWorker := func() *proc.Process {
		return proc.Runner{}.Start(t, "java", java("connect", "org.apache.kafka.connect.cli.ConnectDistributed", config)...)
	}
	consumer, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ConsumeTopics("shop.public.orders"), kgo.MetadataMinAge(200*time.Millisecond))
	testkit.Must(t, err)
	defer consumer.Close()

	execute("CREATE TABLE orders (id int PRIMARY KEY, item text); INSERT INTO orders VALUES (1, 'tea')")
	worker := startWorker()
	createConnector(t, rest, db.Config())
	expectChanges(t, consumer, "r tea")
	execute("UPDATE orders SET item = 'coffee'")
	execute("DELETE FROM orders")
	execute("INSERT INTO orders VALUES (2, 'milk')")
	expectChanges(t, consumer, "u coffee", "d", "tombstone", "c milk")

	worker.Signal(t, syscall.SIGTERM)
	_ = worker.Wait(t) // the JVM's exit status reports the signal
	execute("INSERT INTO orders VALUES (3, 'sugar')")
	startWorker()
	expectChanges(t, consumer, "c sugar")
}

func startPostgres(t *testing.T) *pgx.Conn {
	t.Helper()
	dir, err := os.MkdirTemp("", "felix-postgres") // the server runs as another user, which cannot enter t.TempDir
	testkit.Must(t, err)
	t.Cleanup(func() { testkit.Must(t, os.RemoveAll(dir)) })
	server, err := pgserver.Start(t.Context(), dir, "fsync=off", "wal_level=logical")
	testkit.Must(t, err)
	t.Cleanup(func() { testkit.Must(t, server.Kill()) })
	db, err := pgx.Connect(t.Context(), server.DSN())
	testkit.Must(t, err)
	t.Cleanup(func() { db.Close(context.Background()) })
	return db
}

func createConnector(t *testing.T, rest string, db *pgx.ConnConfig) {
	t.Helper()
	settings, err := json.Marshal(map[string]string{
		"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "plugin.name": "pgoutput", "topic.prefix": "shop",
		"database.hostname": db.Host, "database.port": fmt.Sprint(db.Port), "database.dbname": db.Database,
		"database.user": db.User, "database.password": db.Password,
	})
	testkit.Must(t, err)
	testkit.Retry(t, "the worker accepts the connector", 500*time.Millisecond, func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodPut, "http://"+rest+"/connectors/shop/config", bytes.NewReader(settings))
		testkit.Must(t, err)
		req.Header.Set("Content-Type", "application/json")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		if err == nil && resp.StatusCode >= http.StatusMultipleChoices {
			err = fmt.Errorf("%s: %s", resp.Status, body)
		}
		return err
	})
}

// expectChanges reads the next change events. Each is described by its operation and the row's new item.
func expectChanges(t *testing.T, consumer *kgo.Client, want ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	var got []string
	for len(got) < len(want) && ctx.Err() == nil {
		for _, r := range consumer.PollFetches(ctx).Records() {
			var event struct {
				Op    string
				After struct{ Item string }
			}
			if event.Op = "tombstone"; r.Value != nil {
				testkit.Must(t, json.Unmarshal(r.Value, &event))
			}
			got = append(got, strings.TrimSpace(event.Op+" "+event.After.Item))
		}
	}
	equal(t, "changes", strings.Join(got, ", "), strings.Join(want, ", "))
}
