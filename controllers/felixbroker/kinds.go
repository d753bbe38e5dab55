package felixbroker

import (
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// Optional kinds, whose CRDs may not be installed.
var (
	podMonitorKind  = schema.GroupKind{Group: "monitoring.coreos.com", Kind: "PodMonitor"}
	certificateKind = schema.GroupKind{Group: "cert-manager.io", Kind: "Certificate"}
)

// kindCacheTTL is how long the result of a kind lookup is reused.
const kindsFor = time.Minute

// kindCache caches which kinds the API server serves, because each lookup of an unknown kind causes discovery requests.
type kinds struct {
	mapper meta.RESTMapper

	mu    sync.Mutex // guards known
	known map[schema.GroupKind]knowledge
}

type knowledge struct {
	is bool
	at time.Time
}

func newKinds(mapper meta.RESTMapper) *kinds {
	return &kinds{mapper: mapper, known: map[schema.GroupKind]knowledge{}}
}

// has reports whether the API server serves a kind. If discovery fails, it returns the previous result.
func (k *kinds) has(kind schema.GroupKind, now time.Time) bool {
	k.mu.Lock()
	last, asked := k.known[kind]
	k.mu.Unlock()
	if asked && now.Sub(last.at) < kindsFor {
		return last.is
	}
	_, err := k.mapper.RESTMapping(kind)
	is := err == nil || !meta.IsNoMatchError(err) && last.is
	k.mu.Lock()
	defer k.mu.Unlock()
	k.known[kind] = knowledge{is: is, at: now}
	return is
}
