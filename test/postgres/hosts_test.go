package postgres

import (
	"net"
	"strings"
	"testing"

	"felix.dev/felix/broker/pglog"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func TestSilentFirstHostIsSkipped(t *testing.T) {
	unresponsive, err := net.Listen("tcp", "127.0.0.1:0") // the kernel accepts connections, and nothing reads them
	testkit.Must(t, err)
	defer unresponsive.Close()
	d := newDatabaseOf(t, shared, false)
	dsn := strings.Replace(d.dsn(), "@", "@"+unresponsive.Addr().String()+",", 1) + "&connect_timeout=1"
	d.write(dsn)
	_, err = pglog.Migrate(bounded(t), dsn)
	testkit.Must(t, err)
	b := startBroker(t)
	b.create(d)
	b.awaitListening()
	sub := b.subscribe(client.Earliest())
	appendTo(t, d.connect(), "a")
	expectRecords(t, sub, 0, "a")
}
