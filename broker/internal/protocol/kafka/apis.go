package kafka

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxRequestBytes is the default size limit of a request.
const maxRequestBytes = 512 << 10

// maxWideBytes limits a full Fetch request, which names all of a consumer's topics. A small memory budget lowers it.
const maxWideBytes = 2 << 20

// api is a request type that the listener serves.
type api struct {
	minVersion, maxVersion int16
	maxBytes               uint32
	beforeAuth             bool // whether the request is allowed before authentication
	wide                   bool // whether Server.maxWideBytes replaces maxBytes
	serve                  func(*conn, kmsg.Request) kmsg.Response
}

// apis maps API keys to their handlers. It is constant after package initialization.
var apis = map[int16]*api{}

// handle registers the handler of a request. Call it from a package-level variable declaration. The handler runs on the
// connection's goroutine and may block. It need not set the response's version. To close the connection, it returns the
// result of conn.fail, or nil during a shutdown.
func handle[R kmsg.Request](minVersion, maxVersion int16, serve func(*conn, R) kmsg.Response) *api {
	var zero R
	a := &api{minVersion: minVersion, maxVersion: maxVersion, maxBytes: maxRequestBytes}
	if adminLayouts[kmsg.Key(zero.Key())] != nil {
		a.maxBytes = maxAdminBytes
	}
	a.serve = func(c *conn, req kmsg.Request) kmsg.Response {
		typed, ok := req.(R)
		if !ok {
			panic("kafka: invariant: an API key has one request type")
		}
		return serve(c, typed)
	}
	apis[zero.Key()] = a
	return a
}

// responseHandled is returned by a handler that has sent or queued its response.
var responseHandled kmsg.Response = new(kmsg.ProduceResponse)

// limitTo replaces the default size limit of the request.
func (a *api) limitTo(maxBytes uint32) *api {
	a.maxBytes = maxBytes
	return a
}

// allowWide raises the size limit of the request to maxWideBytes.
func (a *api) allowWide() *api {
	a.wide = true
	return a
}

// allowBeforeAuth lets unauthenticated clients send the request, up to maxBytes.
func (a *api) allowBeforeAuth(maxBytes uint32) *api { //nolint:unparam // the result allows the call in a var declaration
	a.beforeAuth, a.maxBytes = true, maxBytes
	return a
}

var _ = handle(0, 4, (*conn).apiVersions).allowBeforeAuth(4 << 10)

func (c *conn) apiVersions(req *kmsg.ApiVersionsRequest) kmsg.Response {
	c.requeriesStale = requeriesStalePartitions(req.ClientSoftwareName, req.ClientSoftwareVersion)
	c.codecs = codecsOf(req.ClientSoftwareName, req.ClientSoftwareVersion)
	c.isFranzGo = req.ClientSoftwareName == "kgo"
	c.pipeline.Overlapping = req.ClientSoftwareName == "apache-kafka-java"
	if c.producerDetours = nil; c.svc.Cluster && resendsInOrder(req.ClientSoftwareName, req.ClientSoftwareVersion) {
		c.producerDetours = producerDetours{}
	}
	return supportedVersions()
}

func supportedVersions() *kmsg.ApiVersionsResponse {
	resp := kmsg.NewPtrApiVersionsResponse()
	for _, key := range slices.Sorted(maps.Keys(apis)) {
		resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key, MinVersion: apis[key].minVersion, MaxVersion: apis[key].maxVersion})
	}
	return resp
}

// unsupportedVersionResponse tells a newer client, in the layout of version 0, which version of ApiVersions to use.
func unsupportedVersionResponse() kmsg.Response {
	key := kmsg.ApiVersions.Int16()
	resp := kmsg.NewPtrApiVersionsResponse()
	resp.ErrorCode = kerr.UnsupportedVersion.Code
	resp.ApiKeys = []kmsg.ApiVersionsResponseApiKey{{ApiKey: key, MaxVersion: apis[key].maxVersion}}
	return resp
}
