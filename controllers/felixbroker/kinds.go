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

const kindCacheTTL = time.Minute

// kindCache caches which kinds the API server serves, because each lookup of an unknown kind causes discovery requests.
type kindCache struct {
	mapper meta.RESTMapper

	mu    sync.Mutex // guards known
	known map[schema.GroupKind]kindLookup
}

type kindLookup struct {
	served    bool
	checkedAt time.Time
}

func newKindCache(mapper meta.RESTMapper) *kindCache {
	return &kindCache{mapper: mapper, known: map[schema.GroupKind]kindLookup{}}
}

// isServed reports whether the API server serves a kind. If discovery fails, it returns the previous result.
func (k *kindCache) isServed(kind schema.GroupKind, now time.Time) bool {
	k.mu.Lock()
	last, cached := k.known[kind]
	k.mu.Unlock()
	if cached && now.Sub(last.checkedAt) < kindCacheTTL {
		return last.served
	}
	_, err := k.mapper.RESTMapping(kind)
	served := err == nil || !meta.IsNoMatchError(err) && last.served
	k.mu.Lock()
	defer k.mu.Unlock()
	k.known[kind] = kindLookup{served: served, checkedAt: now}
	return served
}
