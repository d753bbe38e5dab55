package registry

import (
	"sync"

	"felix.dev/felix/broker/stream"
)

// streamWatchers notifies client sessions when the registry replaces a stream. The zero value is ready to use.
type streamWatchers struct {
	mu     sync.Mutex // held during callbacks, so that none runs after its stop function returns
	byName map[stream.Name]map[*streamWatcher]struct{}
}

type streamWatcher struct{ changed func(*stream.Stream) }

func (ws *streamWatchers) watch(name stream.Name, changed func(*stream.Stream)) (stop func()) {
	w := &streamWatcher{changed}
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.byName == nil {
		ws.byName = make(map[stream.Name]map[*streamWatcher]struct{})
	}
	if ws.byName[name] == nil {
		ws.byName[name] = make(map[*streamWatcher]struct{})
	}
	ws.byName[name][w] = struct{}{}
	return func() {
		ws.mu.Lock()
		defer ws.mu.Unlock()
		delete(ws.byName[name], w)
		if len(ws.byName[name]) == 0 {
			delete(ws.byName, name)
		}
	}
}

// notifyReplaced calls the stream's watchers if next is served and differs from previous, which may be nil.
func (ws *streamWatchers) notifyReplaced(previous, next *Stream) {
	if next.serving == nil || previous != nil && previous.serving == next.serving {
		return
	}
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for w := range ws.byName[next.serving.Name] {
		w.changed(next.serving)
	}
}
