// Package oidcrule finds OIDC rules that are valid but probably grant more than intended. The broker and the operator
// report the same warnings. The package has no state.
package oidcrule
