package mirror

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/copy/adminretry"
	"felix.dev/felix/internal/format/logpage"
	"felix.dev/felix/internal/format/mirrorstatus"
	"felix.dev/felix/internal/testkit"
)

// run runs a procedure, confirms it, and returns its effects and notices.
func (m *Mirror) run(ctx context.Context, procedure func(Runbook, context.Context) error, names ...admin.Name) (string, error) {
	var printed []string
	m.Streams = names
	r := Runbook{Mirror: m, Done: func(admin.Name, string) {}}
	r.Confirm = func(_ context.Context, _ []admin.Name, plans []Plan, _ string) error {
		for _, plan := range plans {
			printed = append(printed, plan.Effects...)
		}
		return nil
	}
	err := procedure(r, adminretry.WithNotices(ctx, func(text string) { printed = append(printed, text) }))
	return strings.Join(printed, "\n"), err
}

func (r *region) mustRun(source *region, procedure func(Runbook, context.Context) error, want string, names ...admin.Name) {
	r.t.Helper()
	if got, err := r.mirrorOf(source).run(r.t.Context(), procedure, names...); err != nil || !strings.Contains(got, want) {
		r.t.Fatalf("procedure in %s: got %q, %v; want %q", r.Name, got, err, want)
	}
}

func (r *region) awaitRole(standby bool, reason string) {
	r.t.Helper()
	testkit.Retry(r.t, "role in "+r.Name, 250*time.Millisecond, func(ctx context.Context) error {
		st, err := r.api.Stream(ctx, ordersName)
		if err == nil && (st.Mirror.Standby != standby || st.Mirror.Reason != reason) {
			err = fmt.Errorf("got %+v, want standby %t and the reason %q", st.Mirror, standby, reason)
		}
		return err
	})
}

func (r *region) extraPayloads(source *region) (all []string) {
	r.t.Helper()
	extra, err := Runbook{Mirror: r.mirrorOf(source)}.FindExtra(r.t.Context(), ordersName)
	testkit.Must(r.t, err)
	testkit.Must(r.t, extra.Scan(r.t.Context(), 0, func(record seglog.Record) error {
		events, err := logpage.Events(&record)
		for _, payload := range events.All() {
			all = append(all, string(payload))
		}
		return err
	}))
	return all
}

func TestDrillNeverTouchesProduction(t *testing.T) {
	testkit.Raced(t)
	withRegions(t, func(t *testing.T, east, west *region) {
		forward, back := west.follow(east), east.follow(west)
		west.awaitRecordsOf(east)
		west.mustRun(east, Runbook.StartDrill, "stops protecting production")
		west.publish("drill")
		forward.await(mirrorstatus.Writable, "a drill is in progress")
		back.await(mirrorstatus.Writable, "'felix mirror drill end' in the other cluster")
		time.Sleep(5 * time.Second)
		east.publish("production")
		if got, want := west.extraPayloads(east), []string{"drill"}; !slices.Equal(got, want) {
			t.Errorf("export the drill: got %q, want %q", got, want)
		}
		wantFailure(t, "resync production", east.mirrorOf(west).Resync(t.Context(), ordersName), "would replace production")
		east.mustRun(west, Runbook.Resync, "nothing was changed")
		east.mustRun(west, Runbook.EndDrill, "nothing was changed")
		west.mustRun(east, Runbook.EndDrill, "written during the drill are lost")
		west.awaitRecordsOf(east)
		west.awaitRole(true, "")
	})
}

func TestDrillCanBecomeAFailover(t *testing.T) {
	withRegions(t, func(t *testing.T, east, west *region) {
		west.follow(east)
		west.awaitRecordsOf(east)
		west.mustRun(east, Runbook.StartDrill, "")
		east.Kill()
		west.mustRun(east, Runbook.Force, "keeps the drill's records")
		east.Start()
		east.awaitRole(true, admin.RoleFailover)
	})
}

func TestEitherMirrorFencesAReturnedSource(t *testing.T) {
	testkit.Raced(t)
	for _, inWest := range []bool{true, false} {
		withRegions(t, func(t *testing.T, east, west *region) {
			west.copyOnce(east)
			east.publish("lost 1", "lost 2")
			east.Kill()
			west.mustRun(east, Runbook.Force, "")
			west.publish("new")
			if east.Start(); inWest {
				west.follow(east)
			} else {
				east.follow(west)
			}
			east.awaitRole(true, admin.RoleFailover)
			if got, want := east.extraPayloads(west), []string{"lost 1", "lost 2"}; !slices.Equal(got, want) {
				t.Errorf("export: got %q, want %q", got, want)
			}
			west.mustRun(east, Runbook.Resync, "nothing was changed")
			east.mustRun(west, Runbook.Resync, "exist nowhere else")
			east.copyOnce(west)
		})
	}
}

func TestPromotionWithoutAReasonIsNeverFenced(t *testing.T) {
	withRegions(t, func(t *testing.T, east, west *region) {
		west.copyOnce(east)
		m := west.mirrorOf(east)
		p, err := m.describePair(t.Context(), ordersName)
		testkit.Must(t, err)
		testkit.Must(t, m.forceAs(t.Context(), p, "")) // as release 0.4.0 does
		west.follow(east).await(mirrorstatus.Writable, "still accepts writes")
		east.follow(west).await(mirrorstatus.Stopped, "both clusters accept writes")
		time.Sleep(5 * time.Second)
		east.mustRun(west, Runbook.Resync, "is omitted")
		east.publish("d")
	})
}

func TestFailoverNamesDeletedAndRecreatedStreams(t *testing.T) {
	for _, recreated := range []bool{false, true} {
		withRegions(t, func(t *testing.T, east, west *region) {
			west.follow(east)
			west.awaitRole(true, "")
			if testkit.Must(t, east.api.DeleteStream(t.Context(), ordersName)); recreated {
				east.create(admin.StreamSpec{Name: ordersName})
			}
			west.awaitRole(true, admin.RoleSourceDeleted)
			east.Kill()
			west.mustRun(east, Runbook.Force, "brings deleted records back")
			if east.Start(); !recreated {
				return
			}
			_, err := west.mirrorOf(east).run(t.Context(), Runbook.Force)
			wantFailure(t, "repeat the promotion", err, "accept writes in both clusters")
			west.mustRun(east, Runbook.Force, "the source becomes read-only", ordersName)
			east.awaitRole(true, admin.RoleFailover)
		})
	}
}

func TestStreamDeletedAfterAFailoverStaysDeleted(t *testing.T) {
	withRegions(t, func(t *testing.T, east, west *region) {
		forward := west.follow(east)
		west.awaitRecordsOf(east)
		east.Kill()
		west.mustRun(east, Runbook.Force, "")
		testkit.Must(t, west.api.DeleteStream(t.Context(), ordersName))
		east.Start()
		forward.await(mirrorstatus.Retrying, "deleted here after a failover")
		testkit.Must(t, west.mirrorOf(east).Resync(t.Context(), ordersName))
		west.awaitRecordsOf(east)
	})
}

func TestStandbyIsIncompleteUntilItHasCaughtUp(t *testing.T) {
	withRegions(t, func(t *testing.T, east, west *region) {
		testkit.Must(t, west.mirrorOf(east).Resync(t.Context(), ordersName))
		west.awaitRole(true, admin.RoleIncomplete)
		west.follow(east)
		west.awaitRole(true, "")
	})
}

func TestSwitchNamesCachesBeforeItBegins(t *testing.T) {
	withRegions(t, func(t *testing.T, east, west *region) {
		west.copyOnce(east)
		_, _, err := east.api.CreateCache(t.Context(), admin.CacheSpec{CacheName: admin.CacheName{Tenant: ordersName.Tenant, Namespace: "default", Cache: "sessions"}}, "")
		testkit.Must(t, err)
		west.mustRun(east, Runbook.Switch, "sessions is not mirrored and stays writable")
	})
}

func TestSwitchCanBeAbortedAfterEachRequest(t *testing.T) {
	testkit.Raced(t)
	withRegions(t, func(t *testing.T, east, west *region) {
		c := east.Client()
		group := c.Group(ordersStream, "billing")
		deliveries, err := group.Poll(t.Context(), 0, client.PollOptions{MaxRecords: 3})
		testkit.Must(t, err)
		testkit.Must(t, group.Ack(t.Context(), deliveries[1])) // only the complete state has this acknowledgement
		west.copyOnce(east)
		for limit := int64(1); ; limit++ {
			ctx, cancel := context.WithCancel(t.Context())
			var requests atomic.Int64
			count := func(r *http.Request) {
				if r.Method != http.MethodGet && requests.Add(1) == limit {
					cancel()
				}
			}
			err := west.observed(count).mirrorOf(east.observed(count)).Promote(ctx, ordersName) // it undoes nothing, like a killed command
			if cancel(); err == nil {
				break
			}
			west.mustRun(east, Runbook.Abort, "", ordersName)
			east.publish("d")
			west.copyOnce(east)
		}
		st, err := west.api.Stream(t.Context(), ordersName)
		if err != nil || st.Mirror.Turn < 5 || st.Mirror.Forced || st.Shards[0].GapOffsets > 0 {
			t.Errorf("stream after the switch: got %+v, %v; want two aborted turns or more, and no gap", st, err)
		}
		deliveries, err = west.Client().Group(ordersStream, "billing").Poll(t.Context(), 0, client.PollOptions{MaxRecords: 100})
		if err != nil || len(deliveries) == 0 || slices.ContainsFunc(deliveries, func(d client.Delivery) bool { return string(d.Payload) == "b" }) {
			t.Errorf("poll after the switch: got %+v, %v; want the records without the acknowledged one", deliveries, err)
		}
		_, err = west.mirrorOf(east).run(t.Context(), Runbook.Abort, ordersName)
		wantFailure(t, "abort a complete switch", err, "switches back")
	})
}

func TestSwitchCopiesAllRecordsBeforeAnyState(t *testing.T) {
	withRegions(t, func(t *testing.T, east, west *region) {
		east.create(admin.StreamSpec{Name: nameOf("invoices")})
		testkit.Must(t, west.mirrorOf(east).Resync(t.Context(), nameOf("invoices")))
		west.copyOnce(east)
		var storedState atomic.Bool
		source := east.observed(func(r *http.Request) {
			if !strings.HasSuffix(r.URL.Path, "/orders/demote") {
				return
			}
			time.Sleep(time.Second) // invoices could switch meanwhile
			if east.tryPublish("late") == nil && storedState.Load() {
				t.Errorf("switch: got a record after the state of another stream was copied, want the state last")
			}
		})
		target := west.observed(func(r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/standby-state") && r.ContentLength > 0 {
				storedState.Store(true)
			}
		})
		if target.mustRun(source, Runbook.Switch, ""); !storedState.Load() {
			t.Errorf("switch: got no copy of state, want one")
		}
	})
}

func TestForcedPromotionWarnsThatRetentionResumes(t *testing.T) {
	dst := &admin.Stream{
		Spec:   admin.StreamSpec{Shards: 1, Durability: "Durable", Retention: admin.Retention{MaxAge: admin.Duration(time.Minute)}},
		Mirror: admin.Mirror{Standby: true},
	}
	now := time.Unix(1e9, 0)
	for age, want := range map[time.Duration]bool{time.Second: false, time.Hour: true} {
		if got := strings.Join(forceEffects(pair{dst: dst}, now.Add(-age), now, false), "; "); strings.Contains(got, "retention resumes") != want {
			t.Errorf("effects for a copy that ended %s ago: got %q, want a warning: %t", age, got, want)
		}
	}
}

func TestStoppedStandbyDoesNotBecomeADrill(t *testing.T) {
	withRegions(t, func(t *testing.T, east, west *region) {
		west.copyOnce(east)
		m := west.mirrorOf(east)
		p, err := m.describePair(t.Context(), ordersName)
		testkit.Must(t, err)
		testkit.Must(t, m.updateRole(t.Context(), p.dst, admin.StandbyUpdate{Stopped: "the source has diverged"}))
		_, err = m.run(t.Context(), Runbook.StartDrill, ordersName)
		wantFailure(t, "start a drill", err, "diverged")
		m.KeepSource = true
		testkit.Must(t, m.ForcePromote(t.Context(), ordersName))
		west.awaitRole(false, "")
		if got, want := west.extraPayloads(east), []string{"a", "b", "c"}; !slices.Equal(got, want) {
			t.Errorf("export: got %q, want %q", got, want)
		}
	})
}

func TestPartialDrillOrFailoverHoldsPositionsBack(t *testing.T) {
	for want, procedure := range map[string]func(Runbook, context.Context) error{"in a drill": Runbook.StartDrill, "promoted by force": Runbook.Force} {
		withRegions(t, func(t *testing.T, east, west *region) {
			east.create(admin.StreamSpec{Name: nameOf("results")})
			forward := west.follow(east)
			west.awaitRecordsOf(east)
			west.mustRun(east, procedure, "", nameOf("results"))
			time.Sleep(3 * listInterval)
			forward.await(mirrorstatus.Copying, "held back by dev/default/results, which is "+want)
			for _, s := range forward.report().Streams {
				if s.IsProtected() {
					t.Errorf("status: got %+v, want it unprotected", s)
				}
			}
		})
	}
}

func TestLeaderlessShardOfAnEarlierReleaseIsUnknown(t *testing.T) {
	if _, known := shardOf(&admin.Stream{Shards: []admin.Shard{{Group: 1}}}, 0); known {
		t.Errorf("shardOf a shard without a leader: got known offsets, want unknown ones")
	}
}

func TestDrillWaitsForEveryStandbyThatCanJoin(t *testing.T) {
	withRegions(t, func(t *testing.T, east, west *region) {
		west.copyOnce(east)
		west.mustRun(east, Runbook.Switch, "")
		west.create(admin.StreamSpec{Name: nameOf("ready")})
		testkit.Must(t, east.mirrorOf(west).Resync(t.Context(), nameOf("ready")))
		_, err := east.mirrorOf(west).run(t.Context(), Runbook.StartDrill)
		wantFailure(t, "start a drill before the former source follows", err, "orders: the standby has not begun to follow")
	})
}

func TestStreamThatALaterFailoverPromotedIsCopied(t *testing.T) {
	withRegions(t, func(t *testing.T, east, west *region) {
		west.copyOnce(east)
		west.mustRun(east, Runbook.Force, "")
		east.mustRun(west, Runbook.Resync, "")
		time.Sleep(time.Second)
		testkit.Must(t, west.api.DeleteStream(t.Context(), ordersName))
		east.mustRun(west, Runbook.Force, "")
		p, err := west.mirrorOf(east).describePair(t.Context(), ordersName)
		testkit.Must(t, err)
		if p, err = west.mirrorOf(east).copySettings(t.Context(), p); err != nil || !decide(p).copies {
			t.Errorf("copy the promoted stream: got %+v and error %v, want a standby that follows it", decide(p), err)
		}
	})
}

func TestUnselectedStreamDoesNotFailTheCheck(t *testing.T) {
	withRegions(t, func(t *testing.T, east, west *region) {
		east.create(admin.StreamSpec{Name: nameOf("other")})
		m := west.mirrorOf(east)
		testkit.Must(t, m.Resync(t.Context(), nameOf("other")))
		testkit.Must(t, m.ForcePromote(t.Context(), nameOf("other")))
		west.follow(east, ordersName)
		time.Sleep(10 * time.Second)
		notices, err := m.run(t.Context(), func(r Runbook, ctx context.Context) error {
			report, err := r.Status(ctx)
			if err == nil && !report.Streams[0].IsProtected() {
				err = fmt.Errorf("%+v is not protected", report.Streams[0])
			}
			return err
		}, ordersName)
		if err != nil || !strings.Contains(notices, "other is not being copied") {
			t.Errorf("status: got the notices %q and error %v, want only a notice about the other stream", notices, err)
		}
	})
}

func TestShardAddedToARecreatedStandbyHasNoGap(t *testing.T) {
	for name, recreate := range map[string]func(east, west *region){
		"drill": func(east, west *region) {
			west.mustRun(east, Runbook.StartDrill, "")
			west.publish("rehearsal")
			west.mustRun(east, Runbook.EndDrill, "")
		},
		"resync": func(east, west *region) { west.mustRun(east, Runbook.Resync, "", ordersName) },
	} {
		withRegions(t, func(t *testing.T, east, west *region) {
			west.copyOnce(east)
			recreate(east, west)
			west.copyOnce(east)
			west.mustRun(east, Runbook.Switch, "")
			_, err := west.api.UpdateStream(t.Context(), ordersName, admin.StreamChange{Shards: new(uint32(2))})
			testkit.Must(t, err)
			west.publish("a", "b", "c", "d", "e", "f")
			east.copyOnce(west)
			for _, r := range []*region{west, east} {
				cfg := client.SubscribeConfig{Start: client.Earliest(), OnGap: func(from, to uint64) {
					t.Errorf("replay in %s after a %s: got a gap from %d to %d, want none", r.Name, name, from, to)
				}}
				sub, err := r.Client().SubscribeAll(t.Context(), ordersStream, client.StreamConfig{SubscribeConfig: cfg, ToEnd: true})
				testkit.Must(t, err)
				for range 9 {
					_, err := sub.Next(t.Context())
					testkit.Must(t, err)
				}
				testkit.Must(t, sub.Close())
			}
		})
	}
}
