// Package demo implements `felix demo`. Each demo starts its own brokers and connects to them over QUIC.
//
// [Hello] runs one publisher and two subscribers. [SlowConsumer] stalls one of three subscribers under each
// overflow policy. [Failover] kills the leader of a Quorum stream. [Postgres] publishes from database transactions.
// Each demo verifies the guarantees it shows. Timings are comparable only within one run.
//
// Each function may be called from any goroutine, and waits for the goroutines and processes it starts.
package demo
