// Package readcache holds what a broker's logs have decoded for reads by key, within one limit in bytes.
package readcache
