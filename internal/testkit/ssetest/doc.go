// Package ssetest reads Server-Sent Events by the rules of the HTML standard, independently of the broker's encoder.
package ssetest
