package mirror

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/format/mirrorstatus"
	"felix.dev/felix/internal/testkit"
)

// duplicatesAmong publishes a record for each letter, which is also its message ID. It returns those that were not stored.
func (r *region) duplicatesAmong(ids string) (duplicates string) {
	r.t.Helper()
	c := r.Client()
	defer c.Close()
	p, err := c.NewPublisher(ordersStream, client.PublisherConfig{})
	testkit.Must(r.t, err)
	defer p.Close(r.t.Context())
	for id := range strings.SplitSeq(ids, "") {
		pending, err := p.Publish(r.t.Context(), client.Message{ID: id, Payload: []byte(id)})
		testkit.Must(r.t, err)
		receipt, err := pending.Wait(r.t.Context())
		if testkit.Must(r.t, err); receipt.Duplicate {
			duplicates += id
		}
	}
	return duplicates
}

func (r *region) wantDuplicates(ids, want string) {
	r.t.Helper()
	if got := r.duplicatesAmong(ids); got != want {
		r.t.Errorf("publish the message IDs %s in %s: got the duplicates %q, want %q", ids, r.Name, got, want)
	}
}

// wantRetryStoredOnce repeats the publish of one message ID, and then counts its records.
func (r *region) wantRetryStoredOnce(id string) {
	r.t.Helper()
	r.duplicatesAmong(id)
	all, err := r.records(r.t.Context())
	testkit.Must(r.t, err)
	stored := slices.DeleteFunc(slices.Clone(all), func(record string) bool { return !strings.HasSuffix(record, id) })
	if len(stored) != 1 {
		r.t.Errorf("records in %s after the retry of %s: got %q, want it once", r.Name, id, all)
	}
}

// intercepted returns a view of the region in which respond can replace the response to a request.
func (r *region) intercepted(respond func(*http.Request) (*http.Response, error)) *region {
	api := *r.api
	api.HTTP = &http.Client{Transport: roundTripFunc(func(req *http.Request) (*http.Response, error) {
		if response, err := respond(req); response != nil || err != nil {
			return response, err
		}
		return r.api.HTTP.Transport.RoundTrip(req)
	})}
	return &region{r.Node, r.t, &api}
}

// copyIDsWithoutRecords runs a mirror whose imports of records fail.
func (r *region) copyIDsWithoutRecords(source *region) {
	r.t.Helper()
	var storedIDs atomic.Bool
	target := r.intercepted(func(req *http.Request) (*http.Response, error) {
		isLog, hasPage := strings.HasSuffix(req.URL.Path, "/log"), req.ContentLength > 0
		if hasPage && req.URL.Query().Get("scope") == string(admin.ScopeMessageIDs) {
			storedIDs.Store(true)
		}
		if isLog && (hasPage || storedIDs.Load()) {
			return nil, errors.New("the link failed")
		}
		return nil, nil
	})
	defer target.follow(source).stop()
	testkit.Eventually(r.t, "the mirror stores message IDs", storedIDs.Load)
	time.Sleep(time.Second)
}

func TestForcedPromotionRetainsTheIDsOfCopiedRecords(t *testing.T) {
	testkit.Raced(t)
	withRegions(t, func(t *testing.T, east, west *region) {
		east.wantDuplicates("AB", "")
		forward := west.follow(east)
		west.awaitRecordsOf(east)
		east.wantDuplicates("CD", "")
		time.Sleep(3 * groupInterval) // copies of positions must retain the IDs
		east.wantDuplicates("E", "")
		west.awaitRecordsOf(east)
		forward.stop()
		east.wantDuplicates("FG", "")
		west.copyIDsWithoutRecords(east)
		east.Kill()
		west.Kill()
		west.Start()
		west.mustRun(east, Runbook.Force, "")
		west.wantDuplicates("ABCDEFG", "ABCDE")
	})
}

func TestFormerSourceFollowsTheIDsOfItsSuccessor(t *testing.T) {
	withRegions(t, func(t *testing.T, east, west *region) {
		east.wantDuplicates("A", "")
		west.copyOnce(east)
		west.mustRun(east, Runbook.Switch, "")
		west.wantDuplicates("AB", "A")
		east.copyOnce(west)
		west.wantDuplicates("C", "")
		east.copyIDsWithoutRecords(west)
		east.mustRun(west, Runbook.Force, "")
		east.wantDuplicates("ABC", "AB")
	})
}

func TestIDsOfARolledBackSourceAreForgotten(t *testing.T) {
	withRegions(t, func(t *testing.T, east, west *region) {
		west.copyOnce(east)
		volume := east.SnapshotVolume()
		east.wantDuplicates("A", "")
		west.copyIDsWithoutRecords(east)
		east.Kill()
		east.RestoreVolume(volume)
		east.Start()
		east.publish("another record at that offset")
		west.copyOnce(east)
		west.mustRun(east, Runbook.Force, "")
		west.wantDuplicates("A", "")
	})
}

func TestIDsOfADivergedSourceAreNotCopied(t *testing.T) {
	withRegions(t, func(t *testing.T, east, west *region) {
		volume := east.SnapshotVolume()
		east.publish("d")
		west.copyOnce(east)
		east.Kill()
		east.RestoreVolume(volume)
		east.Start()
		east.wantDuplicates("AB", "")
		west.follow(east).await(mirrorstatus.Stopped, "diverged")
		west.mustRun(east, Runbook.Force, "")
		west.wantDuplicates("AB", "")
	})
}

func TestRecordsAreCopiedIfTheTargetRejectsIDs(t *testing.T) {
	for code, want := range map[admin.Code]mirrorstatus.State{admin.CodeInvalidRequest: mirrorstatus.Copying, admin.CodeRefused: mirrorstatus.Retrying} {
		withRegions(t, func(t *testing.T, east, west *region) {
			var rejects atomic.Bool
			rejects.Store(true)
			target := west.intercepted(func(req *http.Request) (*http.Response, error) {
				if !rejects.Load() || req.URL.Query().Get("scope") != string(admin.ScopeMessageIDs) {
					return nil, nil
				}
				body := `{"code":"` + string(code) + `","retry":"fatal","message":"rejected"}`
				return &http.Response{StatusCode: http.StatusBadRequest, Header: http.Header{"Content-Type": {"application/json"}}, Body: io.NopCloser(strings.NewReader(body))}, nil
			})
			east.wantDuplicates("A", "")
			forward := target.follow(east)
			west.awaitRecordsOf(east)
			time.Sleep(2 * graceTime)
			if got := forward.report().Streams[0]; got.State != want {
				t.Errorf("status while IDs fail with %s: got %+v, want %s", code, got, want)
			}
			rejects.Store(false)
			time.Sleep(2 * idRetryInterval)
			forward.await(mirrorstatus.Copying, "")
			testkit.Must(t, west.mirrorOf(east).ForcePromote(t.Context(), ordersName))
			west.wantDuplicates("A", "A")
		})
	}
}

func TestRecordsWaitForTheirIDsWhileTheStandbyFails(t *testing.T) {
	withRegions(t, func(t *testing.T, east, west *region) {
		east.wantDuplicates("A", "")
		west.copyOnce(east)
		east.wantDuplicates("B", "")
		forward := west.intercepted(func(req *http.Request) (*http.Response, error) {
			if req.URL.Query().Get("scope") == string(admin.ScopeMessageIDs) {
				return nil, errors.New("the link failed")
			}
			return nil, nil
		}).follow(east)
		forward.await(mirrorstatus.Retrying, "copy message IDs")
		forward.stop()
		west.mustRun(east, Runbook.Force, "")
		west.wantRetryStoredOnce("B")
	})
}

// A listing can be seconds older than the election that made the shard readable again.
func TestIDsAreCopiedFromAShardThatIsListedAsUnavailable(t *testing.T) {
	withRegions(t, func(t *testing.T, east, west *region) {
		west.copyOnce(east)
		east.wantDuplicates("A", "")
		stateBytes := regexp.MustCompile(`"state_bytes": ?\{[^}]*\}`)
		source := east.intercepted(func(req *http.Request) (*http.Response, error) {
			if !strings.HasSuffix(req.URL.Path, "/streams") {
				return nil, nil
			}
			response, err := east.api.HTTP.Transport.RoundTrip(req)
			if err != nil {
				return nil, err
			}
			defer response.Body.Close()
			body, err := io.ReadAll(response.Body)
			response.Body = io.NopCloser(bytes.NewReader(stateBytes.ReplaceAll(body, []byte(`"error":"no leader"`))))
			return response, err
		})
		forward := west.follow(source)
		west.awaitRecordsOf(east)
		forward.stop()
		west.mustRun(east, Runbook.Force, "")
		west.wantRetryStoredOnce("A")
	})
}

func TestRecordsAreCopiedIfTheirIDsDoNotFitInMemory(t *testing.T) {
	withRegions(t, func(t *testing.T, east, west *region) {
		east.wantDuplicates("A", "")
		target := west.intercepted(func(req *http.Request) (*http.Response, error) {
			if req.URL.Query().Get("scope") != string(admin.ScopeMessageIDs) {
				return nil, nil
			}
			body := `{"code":"overloaded","retry":"retry_after","message":"no memory","detail":{"reason":"` + stream.ReasonMemoryFull + `"}}`
			return &http.Response{StatusCode: http.StatusServiceUnavailable, Header: http.Header{"Content-Type": {"application/json"}}, Body: io.NopCloser(strings.NewReader(body))}, nil
		})
		forward := target.follow(east)
		west.awaitRecordsOf(east)
		forward.await(mirrorstatus.Retrying, "no memory")
	})
}

// With more shards than polls, a shard checks its standby while its last page is still being imported.
func TestSlowImportsOfManyShardsRetainTheirIDs(t *testing.T) {
	withRegions(t, func(t *testing.T, east, west *region) {
		_, err := east.api.UpdateStream(t.Context(), ordersName, admin.StreamChange{Shards: new(uint32(maxPolls + 6))})
		testkit.Must(t, err)
		publishAll := func(c *client.Client, pause time.Duration) (stored int) {
			for i := range 300 {
				id := strconv.Itoa(i)
				receipt, err := c.Publish(t.Context(), ordersStream, client.Message{ID: id, Key: []byte(strconv.Itoa(i % 100))})
				if testkit.Must(t, err); !receipt.Duplicate {
					stored++
				}
				time.Sleep(pause)
			}
			return stored
		}
		west.observed(func(r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/log") && r.ContentLength > 0 {
				time.Sleep(150 * time.Millisecond)
			}
		}).follow(east)
		publishAll(east.Client(), 30*time.Millisecond)
		west.awaitRecordsOf(east)
		time.Sleep(2 * idleInterval)
		west.mustRun(east, Runbook.Force, "")
		if got := publishAll(west.Client(), 0); got != 0 {
			t.Errorf("repeat all records after the promotion: got %d stored again, want none", got)
		}
	})
}
