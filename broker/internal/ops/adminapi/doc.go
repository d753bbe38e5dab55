// Package adminapi implements the operations of the admin API, and builds the views of a broker that the readiness
// probe and the metrics collector serve. It holds no state.
package adminapi
