package backup

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func (d *deployment) trim(stream string, before uint64) {
	d.t.Helper()
	_, err := d.records.Trim(d.t.Context(), client.Stream{Namespace: "default", Name: stream}, client.Trim{Before: before})
	testkit.Must(d.t, err)
}

func (d *deployment) recreate(stream string) {
	d.t.Helper()
	testkit.Must(d.t, d.DeleteStream(d.t.Context(), named(stream)))
	d.create(admin.StreamSpec{Name: named(stream)})
}

// moment returns a time that separates the earlier backups and records from the later ones.
func (r *testRepository) moment() time.Time {
	r.Now = time.Now
	time.Sleep(2 * time.Millisecond)
	defer time.Sleep(2 * time.Millisecond)
	return time.Now()
}

func TestUntilRestoresEachStreamAsItWas(t *testing.T) {
	t.Parallel()
	d, r := deploy(t, 1), openRepository(t, t.TempDir())
	r.moment()
	publish := func(name string) { d.publish(name, 3, 1) }
	remove := func(name string) { testkit.Must(t, d.DeleteStream(t.Context(), named(name))) }
	update := func(change admin.StreamChange) func(string) {
		return func(name string) {
			_, err := d.UpdateStream(t.Context(), named(name), change)
			testkit.Must(t, err)
		}
	}
	trim := func(before uint64) func(string) { return func(name string) { d.trim(name, before) } }
	// Each stream has 10 records in the first backup, and changes before and after the time.
	streams := map[string]struct {
		before, after []func(string)
		warns         bool
	}{
		"appended":         {before: []func(string){publish}, after: []func(string){publish}},
		"trimmed-before":   {before: []func(string){trim(4), publish}},
		"trimmed-twice":    {before: []func(string){publish}, after: []func(string){trim(2), trim(4)}},
		"trimmed-partly":   {before: []func(string){publish}, after: []func(string){trim(4)}},
		"trimmed-wholly":   {after: []func(string){trim(10)}},
		"trimmed-later":    {after: []func(string){publish, trim(12)}, warns: true},
		"deleted":          {after: []func(string){remove}, warns: true},
		"recreated-before": {before: []func(string){d.recreate, publish}},
		"recreated":        {after: []func(string){d.recreate, publish}, warns: true},
		"resharded":        {after: []func(string){update(admin.StreamChange{Shards: new(uint32(3))}), publish}},
		"limited":          {after: []func(string){update(admin.StreamChange{Retention: &admin.Retention{MaxBytes: 2 << 20}})}, warns: true},
	}
	for name := range streams {
		d.create(admin.StreamSpec{Name: named(name)})
		d.publish(name, 10, 0)
	}
	r.create(d)
	want := make(map[string][]event)
	for name, s := range streams {
		for _, change := range s.before {
			change(name)
		}
		want[name] = d.events(name)
	}
	d.create(admin.StreamSpec{Name: named("created-before")})
	publish("created-before")
	want["created-before"] = d.events("created-before")
	until := r.moment()
	for name, s := range streams {
		for _, change := range s.after {
			change(name)
		}
	}
	d.create(admin.StreamSpec{Name: named("created")})
	second := r.create(d)

	target := deploy(t, 1)
	for _, s := range r.restore(target, RestoreOptions{Until: until}).Streams {
		if name := s.Name[strings.LastIndex(s.Name, "/")+1:]; streams[name].warns != (len(s.Warnings) > 0) {
			t.Errorf("warnings for %s: %q", name, s.Warnings)
		}
	}
	restored, err := target.Entries(t.Context())
	testkit.Must(t, err)
	for _, st := range restored {
		if want[st.Spec.Stream] == nil || st.Spec.Shards != 1 || st.Spec.Retention.MaxBytes != 0 {
			t.Errorf("restored %+v", st.Spec)
		}
	}
	for name, events := range want {
		target.wantEvents(name, events)
	}

	r.create(d)
	for _, name := range []string{"deleted", "recreated", "trimmed-wholly"} {
		r.restore(d, RestoreOptions{Streams: []admin.Name{named(name)}, As: named(name + "-copy"), Until: until})
		d.wantEvents(name+"-copy", want[name])
	}
	alone := RestoreOptions{Backup: second.ID, Streams: []admin.Name{named("trimmed-partly")}, As: named("alone"), Until: until}
	if got := r.restore(d, alone).Streams[0]; got.Records != 9 || len(got.Warnings) != 1 {
		t.Errorf("restored %+v from the trimmed copy alone", got)
	}
	if got, err := r.Restore(t.Context(), target, RestoreOptions{Until: commitEpoch, SkipExisting: true}); err == nil {
		t.Errorf("restored %+v as of a time before any stream existed", got)
	}
}

func TestUntilIgnoresLaterVolumeRollback(t *testing.T) {
	t.Parallel()
	d, r := withOrders(t, 2, 0), openRepository(t, t.TempDir())
	r.moment()
	data := d.files.Brokers[0].DataDir()
	d.stop()
	testkit.Must(t, os.CopyFS(data+".snapshot", os.DirFS(data)))
	d.start()
	d.publish("orders", 2, 1)
	r.create(d)
	first, firstEvents := r.moment(), d.events("orders")
	d.stop()
	testkit.Must(t, errors.Join(os.RemoveAll(data), os.Rename(data+".snapshot", data)))
	d.start()
	d.publish("orders", 4, 2)
	second := r.moment()
	r.create(d)
	for name, c := range map[string]struct {
		until time.Time
		want  []event
	}{"before": {first, firstEvents}, "after": {second, d.events("orders")}} {
		o := ordersAs(name)
		o.Until = c.until
		r.restore(d, o)
		d.wantEvents(name, c.want)
	}
}

func TestUntilRestoresCacheWithoutLaterChanges(t *testing.T) {
	t.Parallel()
	d, r := deploy(t, 1), openRepository(t, t.TempDir())
	r.moment()
	name := admin.CacheName{Tenant: named("").Tenant, Namespace: "default", Cache: "prices"}
	_, _, err := d.CreateCache(t.Context(), admin.CacheSpec{CacheName: name}, "")
	testkit.Must(t, err)
	var times []time.Time
	for _, value := range []string{"good", "bad"} {
		_, err := d.records.Cache("default", "prices").Put(t.Context(), "key", []byte(value), 0)
		testkit.Must(t, err)
		r.create(d)
		times = append(times, r.moment())
	}
	testkit.Must(t, d.DeleteCache(t.Context(), name, admin.StreamCondition{}))
	restored := r.restore(d, RestoreOptions{Until: times[0]})
	e, _, err := d.records.Cache("default", "prices").Get(t.Context(), "key")
	if err != nil || !slices.Equal(e.Value, []byte("good")) {
		t.Errorf("got %q after %+v: %v", e.Value, restored, err)
	}
}

func TestUntilReportsACacheShardThatItLeavesEmpty(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	simulate(t, func(t *testing.T, source, target *deployment, r *testRepository) {
		source.fillCache(1, 1)
		until := r.moment()
		for range 8 {
			source.put("hot", 256<<10)
		}
		time.Sleep(15 * time.Second) // for compaction
		r.create(source)
		got := strings.Join(r.restore(target, RestoreOptions{Until: until}).Streams[0].Warnings, "\n")
		if want := "1 of its 1 shards were restored empty"; !strings.Contains(got, want) {
			t.Errorf("warnings: got %q, want %q", got, want)
		}
	})
}
