// Package crdtest defaults and validates objects with the generated CRDs, using the API server's own packages, and
// generates random objects that they admit. Tests that use it must be two directories below the repository root.
package crdtest
