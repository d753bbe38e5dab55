package backup

import (
	"fmt"
	"path"
	"reflect"
	"slices"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/format/groupformat"
	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestUntilKeepsDeadLettersWithTheOnlyCopyOfARecord(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	for _, earlierBackup := range []bool{false, true} {
		t.Run(fmt.Sprint("earlier backup ", earlierBackup), func(t *testing.T) {
			simulate(t, func(t *testing.T, source, target *deployment, r *testRepository) {
				ctx, g := t.Context(), source.group("orders", "g")
				source.create(admin.StreamSpec{Name: named("orders")})
				source.publish("orders", 4, 0)
				want, err := g.Poll(ctx, 0, client.PollOptions{MaxRecords: 4, Visibility: time.Minute})
				testkit.Must(t, err)
				if testkit.Must(t, g.DeadLetter(ctx, want[0])); earlierBackup {
					r.create(source)
				}
				for _, d := range want[1:] {
					testkit.Must(t, g.DeadLetter(ctx, d))
				}
				source.trim("orders", 3)
				until := r.moment()
				testkit.Must(t, g.Redrive(ctx, 0, 2))
				r.create(source)
				r.restore(target, RestoreOptions{Until: until})

				g = target.group("orders", "g")
				if n, err := g.RedriveAll(ctx, 0); err != nil || n != 3 {
					t.Fatalf("redrive: got %d dead letters, %v; want 3", n, err)
				}
				time.Sleep(time.Minute) // for the claims in the earlier backup
				var got []client.Delivery
				for range want {
					for _, d := range target.poll("orders", "g", 1) {
						got = append(got, d)
						testkit.Must(t, g.Ack(ctx, d))
					}
				}
				if !slices.EqualFunc(got, want, func(a, b client.Delivery) bool { return slices.Equal(a.Payload, b.Payload) }) {
					t.Errorf("poll: got %+v, want %+v", got, want)
				}
				if info, err := g.Describe(ctx, 0); err != nil || info.DeadLetters != 0 || info.DeadLetterBytes != 0 {
					t.Errorf("describe: got %+v, %v; want no dead letters", info, err)
				}
			})
		})
	}
}

func TestUntilKeepsTheProgressOfAFormat1GroupThatGainsACopy(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, r := t.Context(), simcluster.New(t, testkit.Seed(t)), openRepository(t, t.TempDir())
		r.Now = time.Now
		n := c.AddStandalone("source")
		testkit.Must(t, vfs.MkdirAllSync(n.Disk(), simcluster.DataDir, 0o750))
		testkit.Must(t, vfs.WriteFileAtomic(n.Disk(), path.Join(simcluster.DataDir, "unfinalized"), nil, 0o640))
		source := &deployment{Client: n.Start().Admin(), records: n.Client(), t: t}
		source.create(admin.StreamSpec{Name: named("orders")})
		source.publish("orders", 6, 0)
		g := source.group("orders", "g")
		claimed, err := g.Poll(ctx, 0, client.PollOptions{MaxRecords: 5, Visibility: time.Minute})
		testkit.Must(t, err)
		testkit.Must(t, g.Ack(ctx, claimed[1]))
		testkit.Must(t, g.DeadLetter(ctx, claimed[3]))
		testkit.Must(t, g.Ack(ctx, claimed[4]))
		r.create(source)
		_, err = source.Finalize(ctx, "")
		testkit.Must(t, err)
		testkit.Must(t, g.DeadLetter(ctx, claimed[0]))
		source.trim("orders", 1)
		until := r.moment()
		r.create(source)

		n = c.AddStandalone("target").Start()
		target := &deployment{Client: n.Admin(), records: n.Client(), t: t}
		r.restore(target, RestoreOptions{Until: until})
		time.Sleep(time.Minute) // for the claims in the earlier backup
		expectPoll := func(want ...uint64) {
			t.Helper()
			var got []uint64
			for _, d := range target.poll("orders", "g", 10) {
				got = append(got, d.Offset)
			}
			if !slices.Equal(got, want) {
				t.Errorf("poll: got offsets %v, want %v", got, want)
			}
		}
		expectPoll(2, 5)
		g = target.group("orders", "g")
		if got, err := g.DeadLetters(ctx, 0); err != nil || !slices.Equal(got, []uint64{0, 3}) {
			t.Errorf("dead letters: got %v, %v; want offsets 0 and 3", got, err)
		}
		testkit.Must(t, g.Redrive(ctx, 0, 0))
		expectPoll(0)
	})
}

func TestUntilOmitsDeadLettersOfLaterRecords(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	simulate(t, func(t *testing.T, source, target *deployment, r *testRepository) {
		source.create(admin.StreamSpec{Name: named("orders")})
		source.publish("orders", 1, 0)
		until := r.moment()
		source.publish("orders", 1, 1)
		for _, d := range source.poll("orders", "g", 2) {
			testkit.Must(t, source.group("orders", "g").DeadLetter(t.Context(), d))
		}
		source.trim("orders", 2)
		r.create(source)
		r.restore(target, RestoreOptions{Until: until})
		if got, err := target.group("orders", "g").DeadLetters(t.Context(), 0); err != nil || !slices.Equal(got, []uint64{0}) {
			t.Errorf("dead letters: got %v, %v; want offset 0", got, err)
		}
	})
}

func FuzzGroupEntries(f *testing.F) {
	f.Add(new(groupformat.Header).Encode())
	f.Add([]byte("g\x00r\x00\x00\x00\x00\x00\x00\x00\x07"))
	f.Add([]byte("\x09\x0d\x01\x01\x01p\x01k\x00payload"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if h := groupformat.ParseHeader(b); h != nil && !reflect.DeepEqual(groupformat.ParseHeader(h.Encode()), h) {
			t.Errorf("header after encoding: got %v, want %v", groupformat.ParseHeader(h.Encode()), h)
		}
		if k := deadLetterKeyOf(shardstate.Change{Table: shardstate.TableDeadLetters, Key: string(b)}); k.tag != 0 && k.put(nil).Key != string(b) {
			t.Errorf("key after encoding: got %q, want %q", k.put(nil).Key, b)
		}
		_, want, ok := parseCopy(b)
		if _, got, _ := parseCopy(append(slices.Clone(b), 1)); ok && got != want {
			t.Errorf("key hash with a longer payload: got %d, want %d", got, want)
		}
	})
}

func TestRestoredRecordsWithADeadLetterCopyAreNotLost(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	simulate(t, func(t *testing.T, source, target *deployment, r *testRepository) {
		ctx, g := t.Context(), source.group("orders", "g")
		source.create(admin.StreamSpec{Name: named("orders")})
		source.publish("orders", 5, 0)
		open, err := g.Poll(ctx, 0, client.PollOptions{MaxRecords: 2, Visibility: time.Minute})
		testkit.Must(t, err)
		r.create(source)
		testkit.Must(t, g.DeadLetter(ctx, open[0]))
		testkit.Must(t, g.DeadLetter(ctx, source.poll("orders", "g", 1)[0])) // unread in the first backup
		source.trim("orders", 4)
		until := r.moment()
		r.create(source)
		r.restore(target, RestoreOptions{Until: until})
		time.Sleep(time.Minute) // for the claims in the first backup
		if info, err := target.group("orders", "g").Describe(ctx, 0); err != nil || info.Lost != 2 || info.DeadLetters != 2 {
			t.Errorf("describe: got %+v, %v; want 2 lost records and 2 dead letters", info, err)
		}
	})
}
