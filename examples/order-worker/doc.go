// Command order-worker consumes orders and publishes one invoice for each. See README.md.
package main
