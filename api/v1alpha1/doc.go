// Package v1alpha1 defines the FelixBroker, FelixStream and FelixCache resources of the felix.dev API group, with their
// validation rules, condition types and reasons.
//
// `make manifests` generates the CRDs in config/crd and docs/reference/crds.md from the comments and markers in this
// package. Admission uses only the schema and CEL rules, so it does not depend on a webhook. The operator reports problems
// that admission cannot detect as conditions.
//
// # Invariants
//
//   - The Default methods apply the same defaults as the schema. A test compares them.
//   - Fields that a relay pool must not set (voters, quorum) have no schema default. Read them through accessors such as
//     [FelixBroker.Voters].
//   - Rules that compare fields of different nested structs are declared on the spec. The API server validates a nested
//     struct's default before it defaults that struct's fields.
//   - All condition types and reasons are declared in conditions.go.
//
// Objects are not safe for concurrent modification. Call DeepCopy before changing a shared object.
package v1alpha1
