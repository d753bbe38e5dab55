package kafka

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/transport/rawio"
)

// The small send buffer makes sendfile return early, so that files are also closed in the middle of a span.
func TestVectoredFrameIsIntactWhenFilesAreClosed(t *testing.T) {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	testkit.Must(t, err)
	defer listener.Close()
	addr, _ := listener.Addr().(*net.TCPAddr)
	client, err := net.DialTCP("tcp", nil, addr)
	testkit.Must(t, err)
	defer client.Close()
	server, err := listener.AcceptTCP()
	testkit.Must(t, err)
	defer server.Close()
	testkit.Must(t, server.SetWriteBuffer(128<<10))
	testkit.Must(t, client.SetReadBuffer(128<<10))
	testkit.Must(t, client.SetDeadline(time.Now().Add(2*time.Minute)))

	source := rand.NewChaCha8([32]byte{byte(testkit.Seed(t))})
	rng, files := rand.New(source), newBatchFiles(nil)
	defer files.close()
	for range 20 {
		batches := make([]*encodedBatch, 24)
		for i := range batches {
			batches[i] = &encodedBatch{data: make([]byte, 32<<10+rng.IntN(64<<10))}
			_, _ = source.Read(batches[i].data)
		}
		for range popularFetches {
			files.noteFetch(batches[2:10])
			files.noteFetch(batches[10:22])
		}
		var frame vectoredFrame
		frame.addBytes(make([]byte, 4))
		for _, b := range batches {
			if rng.IntN(10) == 0 {
				frame.addBytes([]byte("header"))
			}
			if rng.IntN(10) > 0 {
				frame.addBatch(b)
			}
		}
		want := bytes.Join(frame.parts, nil)
		written := make(chan error, 1)
		var socket rawio.Socket
		socket.Init(server)
		go func() { written <- frame.writeTo(&socket) }()
		got, closeAt := make([]byte, len(want)), rng.IntN(len(want))
		_, err := io.ReadFull(client, got[:closeAt])
		testkit.Must(t, err)
		files.Shrink(0, true)
		_, err = io.ReadFull(client, got[closeAt:])
		testkit.Must(t, err)
		testkit.Must(t, <-written)
		if len(frame.spans) < 2 || !bytes.Equal(got, want) {
			t.Fatalf("the frame with %d spans differs after its files were closed at byte %d", len(frame.spans), closeAt)
		}
	}
}

func TestBatchesThatFollowAPopularOneAreStoredAtOnce(t *testing.T) {
	cache := newBatchCache(nil)
	defer cache.close()
	// Each step reads the next batch with a number of fetchers.
	for offset, step := range []struct {
		fetchers            int
		atFirst, afterwards bool
	}{{popularFetches, false, true}, {popularFetches, true, true}, {1, true, true}, {1, false, false}} {
		from := uint64(offset)
		batches, err := cache.get(t.Context(), position{offset: from}, 0, func(uint64) ([]*encodedBatch, error) {
			return []*encodedBatch{{from: from, next: from + 1, data: make([]byte, minFileBytes)}}, nil
		})
		testkit.Must(t, err)
		first := batches[0].position.Load()
		for range step.fetchers {
			cache.files.noteFetch(batches)
		}
		last := batches[0].position.Load()
		if (first != nil) != step.atFirst || (last != nil) != step.afterwards || first != nil && first != last {
			t.Errorf("batch %d was in file %v at first, and in %v after its fetches", offset, first, last)
		}
	}
}
