package client

import (
	"sync"

	"felix.dev/felix/broker/wire"
)

// maxRequestRoutes limits the streams and caches whose leaders are remembered.
const maxRequestRoutes = 4096

// requestRoute is where a shard's requests go. The zero value is any broker.
type requestRoute struct {
	addr  string
	proxy bool // the broker forwards instead of redirecting
}

// requestRoutes remembers what redirects have reported. The zero value is ready to use.
type requestRoutes struct {
	mu     sync.RWMutex
	byName map[requestObject]objectRoutes
}

type requestObject struct {
	namespace, name string
	cache           bool
}

type objectRoutes struct {
	Shards

	byShard map[uint32]requestRoute
}

func objectOf(t *wire.Target) requestObject { return requestObject{t.Namespace, t.Name, t.Cache} }

func (rs *requestRoutes) get(t *wire.Target) requestRoute {
	rs.mu.RLock()
	defer rs.mu.RUnlock()
	o := rs.byName[objectOf(t)]
	return o.byShard[t.ShardOf(o.Count, o.Routing)]
}

func (rs *requestRoutes) set(t *wire.Target, shards Shards, route requestRoute) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	o, ok := rs.byName[objectOf(t)]
	if !ok || o.Shards != shards {
		if rs.byName == nil || len(rs.byName) >= maxRequestRoutes {
			rs.byName = make(map[requestObject]objectRoutes)
		}
		o = objectRoutes{shards, make(map[uint32]requestRoute)}
		rs.byName[objectOf(t)] = o
	}
	o.byShard[t.ShardOf(o.Count, o.Routing)] = route
}

func (rs *requestRoutes) forget(t *wire.Target) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	o := rs.byName[objectOf(t)]
	delete(o.byShard, t.ShardOf(o.Count, o.Routing))
}
