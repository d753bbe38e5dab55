// Package adminapi builds the views of a broker that the admin API, the readiness probe and
// the metrics collector serve. It holds no state.
package adminapi
