package postgres

import (
	"context"
	"crypto/rand"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/peer/pki"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// member is a broker of a cluster.
type member struct {
	*broker.Broker

	addr   string
	client *client.Client
	access *access
}

// access contains the credentials and certificates of brokers and their clients.
type access struct {
	keys, token string
	served      pki.Paths
}

// startCluster starts a three-broker cluster. Each member has a client that knows only that broker.
func startCluster(t *testing.T) []*member {
	t.Helper()
	return startMembers(t, func(*broker.Config) {})
}

// startMembers is like startCluster, but applies change to each broker's configuration.
func startMembers(t *testing.T, change func(*broker.Config)) []*member {
	t.Helper()
	dir := t.TempDir()
	ca := filepath.Join(dir, "ca")
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	check(pki.CreateCA(ca, time.Now()))
	check(pki.Issue(ca, filepath.Join(dir, "served"), "localhost", time.Now()))
	served := pki.In(filepath.Join(dir, "served"))
	key, err := auth.GenerateKey(nil)
	check(err)
	set, err := auth.NewKeySet(key.Public())
	check(err)
	keys := filepath.Join(dir, "keys.jwks")
	check(auth.WriteJWKS(vfs.OS, keys, set))
	const all = ":stream:" + tenant + "/*"
	token, err := auth.Mint(key, auth.Claims{
		Subject: "tester", Tenant: tenant, IssuedAt: time.Now(), Expires: time.Now().Add(time.Hour),
		Permissions: []string{"stream.publish" + all, "stream.subscribe" + all},
	})
	check(err)
	in := &access{keys: keys, token: token, served: served}
	var join []string
	var members []*member
	for i := range 3 {
		node := fmt.Sprintf("n%d", i)
		check(pki.Issue(ca, filepath.Join(dir, node, "pki"), node, time.Now()))
		paths := pki.In(filepath.Join(dir, node, "pki"))
		peerAddr, addr := testkit.FreeAddr(t), testkit.FreeAddr(t)
		cfg := broker.Config{
			DataDir: filepath.Join(dir, node, "data"), NodeID: node, Listen: addr, Advertise: addr, Admin: broker.Admin{Disabled: true},
			Auth: broker.Auth{Keys: map[string]string{tenant: keys}}, TLS: broker.TLS{CertFile: served.Cert, KeyFile: served.Key},
			Streams: broker.StreamDefaults{PollInterval: broker.Duration(time.Second)},
			Cluster: &broker.Cluster{
				Heartbeat: broker.Duration(time.Second), Groups: 2, Listen: peerAddr, Advertise: peerAddr, Join: join,
				CAFile: paths.CA, CertFile: paths.Cert, KeyFile: paths.Key,
			},
		}
		change(&cfg)
		b, err := broker.Start(bounded(t), cfg)
		check(err)
		join = append(join, peerAddr)
		m := &member{Broker: b, addr: addr, client: dial(t, addr, token, served.CA), access: in}
		t.Cleanup(func() {
			_ = m.client.Close()
			ctx, cancel := context.WithTimeout(context.Background(), patience)
			defer cancel()
			_ = b.Shutdown(ctx) // the last brokers have no majority
		})
		members = append(members, m)
	}
	return members
}

// A PostgreSQL stream has no owner. Every broker serves it, accepts publishes and continues without the others.
func TestEveryBrokerServes(t *testing.T) {
	d := newDatabase(t)
	members := startCluster(t)
	spec := admin.StreamSpec{Name: nameOf(orders), Durability: "Postgres", Database: admin.Database{DSNFile: d.file}}
	if _, _, err := members[1].Admin().CreateStream(bounded(t), spec, rand.Text()); err != nil {
		t.Fatal(err)
	}
	c := d.connect()
	appendTo(t, c, "a")
	subs := make([]*client.Subscription, len(members))
	for i, m := range members {
		testkit.Eventually(t, "a stream at every broker", func() bool {
			st, err := m.Admin().Stream(bounded(t), nameOf(orders))
			return err == nil && st.Shards[0].NextOffset == 1
		})
		subs[i] = subscribe(t, m.client, client.Earliest())
		expectRecords(t, subs[i], 0, "a")
	}
	for i, m := range members {
		text := fmt.Sprintf("from %d", i)
		r, err := m.client.Publish(bounded(t), ordersStream, client.Message{Payload: []byte(text)})
		if err != nil || r.Offset != uint64(1+i) {
			t.Fatal(r.Offset, err)
		}
		for _, sub := range subs {
			expectRecords(t, sub, r.Offset, text)
		}
	}
	// A broker keeps serving after the catalog has lost its majority.
	for _, m := range members[1:] {
		_ = m.client.Close()
		if err := m.Shutdown(bounded(t)); err != nil {
			t.Logf("shutdown: %v", err)
		}
	}
	appendTo(t, c, "b")
	expectRecords(t, subs[0], 4, "b")
	if r, err := members[0].client.Publish(bounded(t), ordersStream, client.Message{Payload: []byte("c")}); err != nil || r.Offset != 5 {
		t.Error(r.Offset, err)
	}
	expectRecords(t, subs[0], 5, "c")
}

// A recreated stream starts after the deleted one and includes the records appended in between.
func TestStreamIsRecreatedInCluster(t *testing.T) {
	d := newDatabase(t)
	members := startCluster(t)
	spec := admin.StreamSpec{Name: nameOf(orders), Durability: "Postgres", Database: admin.Database{DSNFile: d.file}}
	for round := range 2 {
		if _, _, err := members[round].Admin().CreateStream(bounded(t), spec, rand.Text()); err != nil {
			t.Fatal(err)
		}
		at := appendTo(t, d.connect(), "a")
		for _, m := range members {
			testkit.Eventually(t, "a stream at every broker", func() bool {
				st, err := m.Admin().Stream(bounded(t), nameOf(orders))
				return err == nil && st.Shards[0].NextOffset == at+1
			})
			expectRecords(t, subscribe(t, m.client, client.At(at)), at, "a")
		}
		if err := members[2].Admin().DeleteStream(bounded(t), nameOf(orders)); err != nil {
			t.Fatal(err)
		}
	}
}
