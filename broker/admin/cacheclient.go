package admin

import (
	"context"
	"errors"
	"net/http"
	"net/url"
)

func cachePath(n CacheName) string {
	return "/v1/caches/" + url.PathEscape(n.Tenant) + "/" + url.PathEscape(n.Namespace) + "/" + url.PathEscape(n.Cache)
}

// CreateCache creates a cache. If it exists with the same request id or settings, it is returned and created is false.
func (c *Client) CreateCache(ctx context.Context, spec CacheSpec, requestID string) (cache Cache, created bool, err error) {
	status, err := c.do(ctx, http.MethodPost, "/v1/caches", nil, CreateCacheRequest{RequestID: requestID, Spec: spec}, &cache)
	if errors.Is(err, &Error{Code: CodeNotFound}) {
		err = &Error{Status: status, Code: CodeRefused, Retry: RetryFatal, Message: "the broker does not support caches and must be upgraded"}
	}
	return cache, status == http.StatusCreated, err
}

// Cache returns a cache's settings and state. If the cache does not exist, the error has code CodeNotFound.
func (c *Client) Cache(ctx context.Context, name CacheName) (cache Cache, err error) {
	_, err = c.do(ctx, http.MethodGet, cachePath(name), nil, nil, &cache)
	return cache, err
}

// Caches returns the caches that the caller may see. An empty tenant or namespace matches all. The list is empty if the
// broker is too old to support caches.
func (c *Client) Caches(ctx context.Context, tenant, namespace string) ([]Cache, error) {
	all := []Cache{}
	q := url.Values{"tenant": {tenant}, "namespace": {namespace}}
	for {
		var page CacheList
		if _, err := c.do(ctx, http.MethodGet, "/v1/caches", q, nil, &page); err != nil && !errors.Is(err, &Error{Code: CodeNotFound}) {
			return nil, err
		}
		all = append(all, page.Caches...)
		if page.Next == "" || page.Next == q.Get("after") {
			return all, nil
		}
		q.Set("after", page.Next)
	}
}

// Entries returns the catalog entries of all streams and caches that the caller may see.
func (c *Client) Entries(ctx context.Context) ([]Stream, error) {
	entries, err := c.Streams(ctx, "", "")
	if err != nil {
		return nil, err
	}
	caches, err := c.Caches(ctx, "", "")
	if err != nil {
		return nil, err
	}
	for i := range caches {
		entries = append(entries, caches[i].Entry())
	}
	return entries, nil
}

// UpdateCache replaces the settings that are set in change, provided that the cache matches change.If.
func (c *Client) UpdateCache(ctx context.Context, name CacheName, change CacheChange) (cache Cache, err error) {
	_, err = c.do(ctx, http.MethodPatch, cachePath(name), nil, change, &cache)
	return cache, err
}

// DeleteCache deletes a cache and its contents if the cache matches cond. The zero condition always matches.
func (c *Client) DeleteCache(ctx context.Context, name CacheName, cond StreamCondition) error {
	_, err := c.do(ctx, http.MethodDelete, cachePath(name), nil, DeleteRequest{If: cond}, nil)
	return err
}
