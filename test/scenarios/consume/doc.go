// Package consume tests Client.Consume against real brokers in simulated time.
package consume
