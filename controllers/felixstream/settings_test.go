package felixstream

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

func full(s *v1alpha1.FelixStream) {
	s.Spec.Shards = 4
	s.Spec.Retention = v1alpha1.Retention{MaxBytes: new(resource.MustParse("1Gi")), MaxAge: &metav1.Duration{Duration: time.Hour}}
	s.Spec.ReplayRingMaxBytes = new(resource.MustParse("16Mi"))
	s.Spec.SubscriberQueue = &v1alpha1.StreamQueue{Capacity: new(int32(100)), MaxBytes: new(resource.MustParse("1Mi")), OnFull: v1alpha1.QueueBlock}
}

// rejectNew configures a stream that rejects publishes when it is full.
func rejectNew(s *v1alpha1.FelixStream) {
	full(s)
	s.Spec.Retention.OnFull = v1alpha1.RetentionRejectNew
}

func TestDesiredSpecSurvivesNormalization(t *testing.T) {
	for name, edit := range map[string]func(*v1alpha1.FelixStream){
		"keeping": rejectNew, "keeping without a bound, from before that was refused": func(s *v1alpha1.FelixStream) {
			s.Spec.Retention.OnFull = v1alpha1.RetentionRejectNew
		},
		"full": full, "defaults": func(*v1alpha1.FelixStream) {}, "in a database": inPostgres,
	} {
		want := desiredSpec(newStream(edit))
		read, err := want.CatalogSpec()
		if err == nil {
			err = read.Validate()
		}
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		back := admin.SpecOf(read.Normalized())
		back.Owner = want.Owner
		// The normalized spec must not be reported as drift.
		if change, words := diffSpec(want, back); len(words) > 0 || immutableDiff(want, back) != "" {
			t.Errorf("%s: difference %+v %q", name, change, words)
		}
	}
	got := desiredSpec(newStream(full))
	want := admin.StreamSpec{
		Name: admin.Name{Tenant: "team", Namespace: "default", Stream: "orders"}, Owner: admin.Owner{Namespace: "team", Name: "orders", UID: "orders"},
		Shards: 4, Durability: "Quorum", Retention: admin.Retention{MaxBytes: 1 << 30, MaxAge: admin.Duration(time.Hour)}, TailBytes: 16 << 20,
		Queue: admin.Queue{Entries: 100, Bytes: 1 << 20, OnFull: "Block"},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
	want.Retention.OnFull = "RejectNew"
	if diff := cmp.Diff(want, desiredSpec(newStream(rejectNew))); diff != "" {
		t.Errorf("keeping (-want +got)\n%s", diff)
	}
}

func TestDiffContainsOnlyChangedFields(t *testing.T) {
	base := desiredSpec(newStream(full))
	for _, tc := range []struct {
		name  string
		edit  func(*admin.StreamSpec)
		want  admin.StreamChange
		words []string
		never string
	}{
		{name: "nothing", edit: func(*admin.StreamSpec) {}},
		{name: "routing is unset", edit: func(s *admin.StreamSpec) { s.Routing = "jump_hash" }},
		{
			name: "shards grow", edit: func(s *admin.StreamSpec) { s.Shards = 2 },
			want: admin.StreamChange{Shards: new(uint32(4))}, words: []string{"shards 2 instead of 4"},
		},
		{
			name: "shards do not shrink", edit: func(s *admin.StreamSpec) { s.Shards = 8 },
			never: "8 shards instead of 4 (the shard count cannot be reduced)",
		},
		{name: "durability", edit: func(s *admin.StreamSpec) { s.Durability = "Memory" }, never: "durability Memory instead of Quorum"},
		{
			name: "retention", edit: func(s *admin.StreamSpec) { s.Retention.MaxAge = 0 }, want: admin.StreamChange{Retention: new(base.Retention)},
			words: []string{"retention {maxBytes 1073741824, maxAge 0s} instead of {maxBytes 1073741824, maxAge 1h0m0s}"},
		},
		{
			name: "retention policy", edit: func(s *admin.StreamSpec) { s.Retention.OnFull = "RejectNew" }, want: admin.StreamChange{Retention: new(base.Retention)},
			words: []string{"retention {maxBytes 1073741824, maxAge 1h0m0s, onFull RejectNew} instead of {maxBytes 1073741824, maxAge 1h0m0s}"},
		},
		{
			name: "queue", edit: func(s *admin.StreamSpec) { s.Queue.Entries = 1 }, want: admin.StreamChange{Queue: new(base.Queue)},
			words: []string{"subscriberQueue {capacity 1, maxBytes 1048576, onFull Block} instead of {capacity 100, maxBytes 1048576, onFull Block}"},
		},
		{
			name: "compression", edit: func(s *admin.StreamSpec) { s.Compression = "zstd" }, want: admin.StreamChange{Compression: new("none")},
			words: []string{"compression zstd instead of none"},
		},
		{
			name: "ring", edit: func(s *admin.StreamSpec) { s.TailBytes = 1 }, want: admin.StreamChange{TailBytes: new(base.TailBytes)},
			words: []string{"replayRingMaxBytes 1 instead of 16777216"},
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			have := base
			tc.edit(&have)
			got, words := diffSpec(base, have)
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("change (-want +got)\n%s", diff)
			}
			if diff := cmp.Diff(tc.words, words); diff != "" {
				t.Errorf("words (-want +got)\n%s", diff)
			}
			if got := immutableDiff(base, have) + extraShards(base, have); got != tc.never {
				t.Errorf("impossible: got %q, want %q", got, tc.never)
			}
			if changed := len(words) > 0; changed != (specHash(base) != specHash(have)) && tc.never == "" {
				t.Errorf("the hash does not tell them apart, or tells apart what is the same")
			}
		})
	}
}

// An unsupported setting must be reported, never ignored.
func TestUnsupportedSettingsAreReported(t *testing.T) {
	for want, edit := range map[string]func(*v1alpha1.FelixStream){
		"": func(s *v1alpha1.FelixStream) { s.Spec.Retention.OnFull = v1alpha1.RetentionRejectNew },
		"RejectNew on a PostgreSQL stream": func(s *v1alpha1.FelixStream) {
			s.Spec.Durability, s.Spec.Retention.OnFull = v1alpha1.DurabilityPostgres, v1alpha1.RetentionRejectNew
		},
	} {
		if got := unsupportedSetting(newStream(edit)); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestRoutingMustMatchIfSet(t *testing.T) {
	for value, want := range map[string]string{
		"": "", "JumpHash": "", "Modulo": "routing jump_hash instead of modulo", "CRC32": "routing jump_hash instead of crc32",
	} {
		s := newStream(full)
		have := desiredSpec(s)
		have.Routing, s.Spec.Routing = "jump_hash", value
		if _, got := targetSpec(s, have); got != want {
			t.Errorf("conflict of routing %q: got %q, want %q", value, got, want)
		}
	}
}
