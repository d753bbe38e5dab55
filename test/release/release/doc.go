// Package release lists the released commits, and builds them into a cache outside the checkout. The compatibility
// suite and hack/ab.sh share the list and the cache.
//
// A cached file is renamed into place, so concurrent goroutines and processes never see a partial one.
package release
