// Package ports exposes the port reservation of internal/testkit to tests in other modules.
package ports
