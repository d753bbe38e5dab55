package server

import (
	"context"
	"slices"
	"testing"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/transport/multiplex"
)

// batchedStream returns a multiplexed stream to a broker that serves state_get in batches, on two shards.
func batchedStream(t *testing.T, serveAll func(context.Context, []*service.Call, service.FinishFunc), configure ...func(*Config)) (*harness, *control) {
	installHandler(t, service.TypedHandler[*wire.StateGet]{Action: auth.StreamPublish, ServeAll: serveAll})
	h := start(t, func(c *Config) {
		for _, change := range configure {
			change(c)
		}
	})
	h.memory("s", 2, nil)
	k := h.dial().authed()
	k.send(&wire.Multiplex{})
	return h, k
}

// stateGets encodes a request for each shard, with IDs from 1.
func stateGets(t *testing.T, shards ...uint32) (frames []byte) {
	for i, shard := range shards {
		var err error
		frames, err = multiplex.Append(frames, &multiplex.Frame{ID: uint64(i + 1), Message: &wire.StateGet{StreamRef: callStream, Shard: &shard}})
		testkit.Must(t, err)
	}
	return frames
}

func wantValues(t *testing.T, k *control, ids ...uint64) {
	t.Helper()
	var got []uint64
	for range ids {
		_, payload := k.frame()
		f, err := new(multiplex.Decoder).Response(payload)
		if _, ok := f.Message.(*wire.StateValue); !ok {
			t.Fatalf("got %+v, %v", f.Message, err)
		}
		got = append(got, f.ID)
	}
	if slices.Sort(got); !slices.Equal(got, ids) {
		t.Errorf("responses %v, want %v", got, ids)
	}
}

func respondWith(value []byte) func(context.Context, []*service.Call, service.FinishFunc) {
	return func(_ context.Context, calls []*service.Call, finish service.FinishFunc) {
		for _, c := range calls {
			finish(c, &wire.StateValue{Value: value}, nil)
		}
	}
}

func TestBufferedRequestsFormOneBatchPerShard(t *testing.T) {
	batches := make(chan []uint64, 5)
	_, k := batchedStream(t, func(ctx context.Context, calls []*service.Call, finish service.FinishFunc) {
		var ids []uint64
		for _, c := range calls {
			ids = append(ids, c.ID)
		}
		batches <- ids
		respondWith(nil)(ctx, calls, finish)
	})
	k.write(stateGets(t, 0))
	wantValues(t, k, 1)
	<-batches
	k.write(stateGets(t, 0, 1, 0, 1, 0)) // one packet
	wantValues(t, k, 1, 2, 3, 4, 5)
	for range 2 {
		if ids := <-batches; !slices.Equal(ids, []uint64{1, 3, 5}) && !slices.Equal(ids, []uint64{2, 4}) {
			t.Errorf("a batch has the requests %v", ids)
		}
	}
}

func TestBatchesKeepStreamsApart(t *testing.T) {
	h, k := batchedStream(t, func(_ context.Context, calls []*service.Call, finish service.FinishFunc) {
		for _, c := range calls {
			finish(c, &wire.StateValue{Value: []byte(calls[0].Stream.Name.Stream)}, nil)
		}
	})
	h.memory("other", 2, nil)
	other, missing := callStream, callStream
	other.Stream, missing.Namespace = "other", "missing"
	refs := []wire.StreamRef{callStream, other, missing, callStream, other}
	var frames []byte
	for i, ref := range refs {
		var err error
		frames, err = multiplex.Append(frames, &multiplex.Frame{ID: uint64(i + 1), Message: &wire.StateGet{StreamRef: ref}})
		testkit.Must(t, err)
	}
	k.write(frames)
	for range refs {
		_, payload := k.frame()
		f, err := new(multiplex.Decoder).Response(payload)
		testkit.Must(t, err)
		ref := refs[f.ID-1]
		if v, served := f.Message.(*wire.StateValue); served == (ref == missing) || served && string(v.Value) != ref.Stream {
			t.Errorf("%+v: got %+v", ref, f.Message)
		}
	}
}

func TestBatchDoesNotWaitForAnIncompleteFrame(t *testing.T) {
	_, k := batchedStream(t, respondWith(nil))
	frames := stateGets(t, 0, 0)
	k.write(frames[:len(frames)-1])
	wantValues(t, k, 1)
	k.write(frames[len(frames)-1:])
	wantValues(t, k, 2)
}

func TestBatchStartsBeforeTheReadLoopWaitsForItsBudget(t *testing.T) {
	h, k := batchedStream(t, respondWith(nil))
	budget := &h.server.svc.Requests.InFlight
	others := int64(service.RequestBytes - 3*service.RequestOverhead/2) // leaves capacity for one request
	if !budget.TryAcquire(others) {
		t.Fatal("the budget is in use")
	}
	defer budget.Release(others)
	k.write(stateGets(t, 0, 0, 0))
	wantValues(t, k, 1, 2, 3)
}

func TestBatchStartsBeforeARequestIsThrottled(t *testing.T) {
	_, k := batchedStream(t, respondWith(nil), func(c *Config) {
		c.TenantLimits.Default = TenantLimit{PublishBytesPerSecond: 2000, PublishBurstBytes: 1}
	})
	k.write(stateGets(t, 0, 0, 0))
	wantValues(t, k, 1, 2, 3)
}

func TestBatchIsServedBeforeTheStreamFails(t *testing.T) {
	_, k := batchedStream(t, respondWith(nil))
	k.write(wire.AppendMessage(stateGets(t, 0, 0), &wire.Topology{}))
	wantValues(t, k, 1, 2)
	k.wantError(wire.CodeInvalidRequest)
}

func TestBatchedRequestWaitsForALeaderAlone(t *testing.T) {
	rejected, elected := false, make(chan struct{})
	_, k := batchedStream(t, func(_ context.Context, calls []*service.Call, finish service.FinishFunc) {
		for _, c := range calls {
			if c.ID == 1 && !rejected {
				rejected = true
				finish(c, nil, stream.ErrNotLeader)
				continue
			}
			if c.ID == 1 {
				<-elected
			}
			finish(c, &wire.StateValue{}, nil)
		}
	})
	k.write(stateGets(t, 0, 0))
	wantValues(t, k, 2)
	close(elected)
	wantValues(t, k, 1)
}

func TestUnreadResponsesDoNotBlockTheirBatch(t *testing.T) {
	served := make(chan int, 4)
	h, k := batchedStream(t, func(ctx context.Context, calls []*service.Call, finish service.FinishFunc) {
		respondWith(make([]byte, 4<<20))(ctx, calls, finish)
		served <- len(calls)
	})
	k.write(stateGets(t, 0, 0, 0, 0))
	for n := 0; n < 4; {
		n += <-served
	}
	if !h.server.svc.Requests.InFlight.Idle() {
		t.Error("the requests still hold their budget")
	}
	wantValues(t, k, 1, 2, 3, 4)
	testkit.Eventually(t, "the response budget is released", h.server.svc.Requests.Unread.Idle)
}
