package backup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/internal/copy/objstore"
	"felix.dev/felix/internal/testkit"
)

// corruptingStore changes the first downloads of each object in a folder.
type corruptingStore struct {
	objstore.Store

	folder, from, to string
	times            int

	mu        sync.Mutex
	downloads map[string]int
}

func (s *corruptingStore) Open(ctx context.Context, key string) (io.ReadCloser, int64, error) {
	data, err := objstore.Get(ctx, s.Store, key, maxChunkBytes)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.downloads[key]++; strings.HasPrefix(key, s.folder) && s.downloads[key] <= s.times {
		data = bytes.Replace(data, []byte(s.from), []byte(s.to), 1)
	}
	return io.NopCloser(bytes.NewReader(data)), int64(len(data)), err
}

func TestCorruptDownloadIsRepeatedOnce(t *testing.T) {
	for name, c := range map[string]struct {
		folder, from, to string
		want             error
	}{
		"chunk":            {chunkFolder, "FELIXBAK", "FELIXBAD", ErrCorrupt},
		"manifest body":    {manifestFolder, `"incarnation":"`, `"incarnation":"0`, ErrCorrupt},
		"manifest format":  {manifestFolder, "felix-backup", "felix-bockup", ErrForeign},
		"manifest version": {manifestFolder, `"version":1`, `"version":9`, ErrNewer},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, r := t.Context(), openRepository(t, "testdata/v1")
			intact := r.Store
			corrupt := func(times int) {
				r.Store = &corruptingStore{Store: intact, folder: c.folder, from: c.from, to: c.to, times: times, downloads: map[string]int{}}
			}
			ids, err := r.listIDs(ctx)
			testkit.Must(t, err)
			chunks, err := r.listChunks(ctx)
			testkit.Must(t, err)
			restore := func() (any, error) {
				_, sources, err := r.readSources(ctx, ids[0], nil)
				if err != nil {
					return nil, err
				}
				records, err := r.readChunk(ctx, sources[0].Shards[0].Chunks[0])
				return []int{len(sources), len(records)}, err
			}
			for operation, read := range map[string]func() (any, error){
				"restore": restore,
				"list":    func() (any, error) { return r.List(ctx) },
				"verify":  func() (any, error) { return r.Verify(ctx, "") },
				"prune": func() (any, error) {
					usage, err := r.readUsage(ctx, ids[0], chunks)
					return []any{usage.chunks, usage.intactStreams}, err
				},
			} {
				corrupt(0)
				want, err := read()
				testkit.Must(t, err)
				corrupt(1)
				got, err := read()
				if diff := cmp.Diff(want, got); diff != "" || err != nil {
					t.Errorf("%s after one corrupt download: error %v (-want +got):\n%s", operation, err, diff)
				}
			}
			corrupt(2)
			if _, err := restore(); !errors.Is(err, c.want) {
				t.Errorf("restore after two corrupt downloads: got %v, want %v", err, c.want)
			}
		})
	}
}
