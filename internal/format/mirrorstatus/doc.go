// Package mirrorstatus defines the report that `felix mirror` prints and serves, and that the operator reads.
//
// The JSON fields are a supported interface. The package has no state.
package mirrorstatus
