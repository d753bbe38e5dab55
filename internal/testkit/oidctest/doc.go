// Package oidctest runs an OpenID Connect issuer on loopback for tests. An Issuer is safe for concurrent use.
package oidctest
