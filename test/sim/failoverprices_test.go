package sim

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/copy/lostshard"
	"felix.dev/felix/internal/testkit"
)

const (
	// pricesStream is the failover explorer's compacted stream.
	pricesStream = "prices"
	priceKeys    = 8
	// priceWrites is the number of records that each write publishes.
	priceWrites = 5
)

// priceModel is what production has acknowledged in the compacted stream.
type priceModel struct {
	shards uint32
	maxLag time.Duration
	// newest has each key's last value, unless that has no copy left or Felix has announced its loss. "" is a deletion.
	newest map[string]string
	// unconsumed has the records that the consumer groups are still due.
	unconsumed []priceRecord
	// counted is the loss that the native group had reported when it last reached the end.
	counted uint64
}

// price is a record of the compacted stream. Each value is unique, apart from the empty value of a tombstone.
type price struct{ key, value string }

type priceRecord struct {
	price

	writtenAt time.Time
	copied    bool // whether the standby is known to have it
	excused   bool // whether a forced promotion has announced that it may be lost
}

func (m *priceModel) markCopied() {
	for i := range m.unconsumed {
		m.unconsumed[i].copied = true
	}
}

func (m *priceModel) excuseUncopied() {
	for i := range m.unconsumed {
		if r := &m.unconsumed[i]; !r.copied {
			r.excused = true
		}
	}
}

// forget expects the kept value of each key whose newest value is discarded. It reports whether any key had another.
func (m *priceModel) forget(discarded, kept map[string]string) (changed bool) {
	for key, value := range discarded {
		if m.newest[key] == value && kept[key] != value {
			m.newest[key], changed = kept[key], true
		}
	}
	return changed
}

// createPrices creates the compacted stream with its consumer groups. Without a maximum lag, compaction waits for them
// longer than a run lasts.
func (f *failover) createPrices() {
	f.prices = priceModel{shards: pick[uint32](f.run, 1, 2), maxLag: pick(f.run, 0, 0, 8*time.Second), newest: map[string]string{}}
	f.logf("%s has %d shards and the maximum lag %v", pricesStream, f.prices.shards, f.prices.maxLag)
	spec := admin.StreamSpec{
		Name: adminName(pricesStream), Durability: f.spec.Durability, Shards: f.prices.shards,
		Compaction: admin.Compaction{Enabled: true, MaxLag: admin.Duration(f.prices.maxLag)},
	}
	f.primary.require("create "+pricesStream, func(ctx context.Context, a *admin.Client) error {
		_, _, err := a.CreateStream(ctx, spec, "")
		return err
	})
	f.createPriceGroups()
}

// writePrices requires a site to acknowledge some values and deletions. A drill's records are not production's.
func (f *failover) writePrices(s *site, production bool) {
	for range priceWrites {
		f.payloads++
		r := priceRecord{price: price{key: fmt.Sprint("key-", f.rand.IntN(priceKeys))}, writtenAt: time.Now()}
		if !f.oneIn(5) {
			r.value = fmt.Sprint(s.label, "-price-", f.payloads)
		}
		s.within(syncLimit, "publish to "+pricesStream+" in "+s.label, func(ctx context.Context) error {
			_, err := s.client.Publish(ctx, clientName(pricesStream), client.Message{Key: []byte(r.key), Payload: []byte(r.value), Tombstone: r.value == ""})
			return err
		})
		if production {
			f.prices.newest[r.key] = r.value
			f.prices.unconsumed = append(f.prices.unconsumed, r)
		}
	}
}

// latestPrices returns the last value of each key in the shards that a site still has.
func (s *site) latestPrices() map[string]string {
	var shards []uint32
	if st := s.lookUp(pricesStream); st != nil {
		for shard := range st.Spec.Shards {
			if !slices.Contains(lostshard.Of(st), shard) {
				shards = append(shards, shard)
			}
		}
	}
	return s.latestPricesIn(shards)
}

func (s *site) latestPricesIn(shards []uint32) map[string]string {
	latest := map[string]string{}
	for _, shard := range shards {
		r := payloadReader{stream: pricesStream, shard: shard}
		s.within(syncLimit, "read "+pricesStream+" in "+s.label, func(ctx context.Context) error { return r.readToEnd(ctx, s) })
		maps.Copy(latest, r.latest)
	}
	return latest
}

// checkPrices requires each key's newest value to be its last record in one of the sites.
func (f *failover) checkPrices(when string, sites ...*site) {
	f.t.Helper()
	got := map[string][]string{}
	for _, s := range sites {
		latest := s.latestPrices()
		for key := range f.prices.newest {
			got[key] = append(got[key], latest[key])
		}
	}
	for key, want := range f.prices.newest {
		if !slices.Contains(got[key], want) {
			f.t.Fatalf("%s of %s %s: got %q, want %q, or a warning before its loss", key, pricesStream, when, got[key], want)
		}
	}
}

// failBackPrices follows the advice to export the compacted stream, in one of the runbook's two ways. Production must then
// have every key's newest value.
func (f *failover) failBackPrices(a advice) {
	s, production := a.site, a.site.other
	if len(lostshard.Of(s.lookUp(pricesStream))) > 0 {
		f.note(sawPartialFailback)
	}
	extra, before := s.latestPrices(), production.latestPrices()
	ctx, cancel := context.WithTimeout(f.t.Context(), syncLimit)
	defer cancel()
	var messages string
	var err error
	oneCommand := strings.Contains(a.text, "its standby was promoted by force") && f.oneIn(2)
	if oneCommand {
		f.note(sawFailbackCommand)
		_, messages, err = s.felixMirror(ctx, "failback", pricesStream, "--save", f.t.TempDir(), "--yes")
	} else {
		f.note(sawPublishedExport)
		messages, err = f.publishExport(ctx, s)
	}
	testkit.Must(f.t, err)
	f.checkPrices("after the failback", production)
	for key, value := range extra {
		if value == f.prices.newest[key] && value != before[key] {
			f.note(sawRestoredKey)
		}
	}
	if strings.Contains(messages, "the destination has a newer value") {
		f.note(sawSkippedKey)
	}
	if !oneCommand {
		testkit.Must(f.t, f.command("resync", s, nil, pricesStream))
	}
}

// publishExport returns the messages of the publish. Production may continue while the administrator reviews the export.
func (f *failover) publishExport(ctx context.Context, s *site) (messages string, _ error) {
	export, messages, err := s.felixMirror(ctx, "export", pricesStream)
	omitsLostShards := strings.Contains(messages, "are not exported")
	if omitsLostShards && err == nil {
		f.t.Errorf("export %s without its lost shards: got exit status 0, want 1", pricesStream)
	}
	if err != nil && !strings.Contains(messages, "every shard except the lost shards") {
		return "", err
	}
	if f.oneIn(2) {
		f.writePrices(s.other, true)
	}
	_, messages, err = s.other.felix(ctx, export, "pub", pricesStream, "--from-json")
	return messages, err
}
