//go:build compat

package compat

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// A broker before 0.5.0 cannot omit records. A current relay does so for it, unless that broker cannot report tombstones.
func TestTablesOfAReleasedBroker(t *testing.T) {
	t.Parallel()
	forEachStatefulRelease(t, func(t *testing.T, released *build) {
		ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
		defer cancel()
		d, prices := newStandalone(t, released), client.Stream{Namespace: "default", Name: "prices"}
		d.startAll(t, released)
		d.felix(t, released, "stream", "create", prices.Name)
		direct := d.dial(t)
		p, err := direct.NewPublisher(prices, client.PublisherConfig{})
		testkit.Must(t, err)
		const keys, updates = 3000, 4
		for i := range keys * updates {
			_, err := p.Publish(ctx, client.Message{Key: fmt.Append(nil, i%keys), Payload: fmt.Append(nil, i/keys)})
			testkit.Must(t, err)
		}
		testkit.Must(t, p.Close(ctx))
		load := func(c *client.Client) (*client.Table, error) {
			table, err := c.OpenTable(ctx, prices, client.TableConfig{})
			if err != nil {
				return nil, err
			}
			defer table.Close()
			return table, table.WaitSynced(ctx)
		}
		_, err = load(direct)
		wantValue := func(where string, c *client.Client) {
			if e, _, err := c.Value(ctx, prices, []byte("7")); err != nil || string(e.Payload) != fmt.Sprint(updates-1) {
				t.Errorf("read a value %s: got %q and error %v, want %d", where, e.Payload, err, updates-1)
			}
		}
		if released.format >= 9 {
			testkit.Must(t, err)
			wantValue("from the released broker", direct)
		} else if !errors.As(err, new(*client.UnsupportedError)) {
			t.Errorf("load from the released broker: got %v, want an UnsupportedError", err)
		}

		relay, addr := d.newRelay(t, d.client.Addrs[0], nil)
		d.startRelay(t, relay, current)
		cfg := d.client
		cfg.Addrs, cfg.ServerName = []string{addr}, "localhost"
		through, err := client.Dial(ctx, cfg)
		testkit.Must(t, err)
		defer through.Close()
		table, err := load(through)
		if released.format < 7 {
			if err == nil || !strings.Contains(err.Error(), "upgrade all brokers and relays") {
				t.Errorf("load through a relay: got %v, want advice to upgrade", err)
			}
			return
		}
		testkit.Must(t, err)
		wantValue("through a relay", through)
		if value, _ := table.Get("7"); table.Len() != keys || string(value) != fmt.Sprint(updates-1) {
			t.Errorf("load through a relay: got %d keys and the value %q, want %d and %d", table.Len(), value, keys, updates-1)
		}
	})
}

func TestReleasedClientReadsValues(t *testing.T) {
	t.Parallel()
	forEachStatefulRelease(t, func(t *testing.T, released *build) {
		if released.format < 9 { // it has no value reads
			return
		}
		d := newStandalone(t, current)
		d.startAll(t, current)
		d.felix(t, current, "stream", "create", "prices")
		_, err := d.dial(t).Publish(t.Context(), client.Stream{Namespace: "default", Name: "prices"}, client.Message{Key: []byte("tea"), Payload: []byte("17")})
		testkit.Must(t, err)
		if got := d.felix(t, released, "get", "prices", "tea"); strings.TrimSpace(got) != "17" {
			t.Errorf("felix get of the release: got %q, want 17", got)
		}
	})
}

// Added shards make the leader of a key's shard ask other leaders, which may not have value reads. A list of groups also asks
// them with a call that they lack.
func TestValuesAndGroupListsDuringAnUpgrade(t *testing.T) {
	t.Parallel()
	const keys = 40
	released, prices := releasesFrom(9)[0], client.Stream{Namespace: "default", Name: "prices"}
	d := newCluster(t, released, 3)
	d.startAll(t, released)
	d.felix(t, released, "stream", "create", prices.Name, "--shards", "3", "--durability", "Durable")
	want := map[string]string{}
	write := func(step int, value string) {
		c := d.dial(t)
		for i := 0; i < keys; i += step {
			_, err := c.Publish(t.Context(), prices, client.Message{Key: fmt.Append(nil, i), Payload: []byte(value)})
			testkit.Must(t, err)
			want[fmt.Sprint(i)] = value
		}
	}
	write(1, "old")
	d.felix(t, released, "stream", "update", prices.Name, "--shards", "5")
	write(2, "new")
	d.felix(t, released, "group", "create", prices.Name, "billing")
	for _, b := range d.brokers[:2] {
		stop(t, syscall.SIGTERM, b)
		d.start(t, b, current)
		d.awaitHealthy(t)
		list, err := (&admin.Client{BaseURL: "http://" + b.admin, Token: d.token}).ConsumerGroups(t.Context(), admin.ConsumerGroupQuery{})
		if err != nil || len(list.Groups) != 1 || len(list.Groups[0].Shards) != 5 {
			t.Errorf("list the groups after upgrading %s: got %+v and error %v, want one group on five shards", b.name, list, err)
		}
		c := d.dial(t)
		for key, value := range want {
			if e, _, err := c.Value(t.Context(), prices, []byte(key)); err != nil || string(e.Payload) != value {
				t.Errorf("read key %s after upgrading %s: got %q and error %v, want %q", key, b.name, e.Payload, err, value)
			}
		}
	}
}
