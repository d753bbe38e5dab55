// Package client publishes and subscribes to Felix streams over QUIC.
//
// [Dial] returns a [Client]. [Client.Publish] sends one record and waits for its acknowledgement. A [Publisher]
// batches records and sends them asynchronously. [Client.Subscribe] returns a [Subscription] to one shard. To
// create or delete streams, use the admin API or a FelixStream resource.
//
// # Publishing
//
//   - An acknowledged record is stored with the stream's configured durability.
//   - After an error that matches [ErrOutcomeUnknown], or a context error while waiting for the acknowledgement,
//     the record may or may not be stored. After any other error it is not stored.
//   - Records in one batch share an outcome. A rejected batch does not close the publisher.
//   - By default a publisher does not retry. An idempotent or at-least-once publisher retries for up to
//     Config.PublishTimeout and fails over to other brokers. Brokers deduplicate the retries of an idempotent
//     publisher.
//   - In a cluster, a publisher with acknowledgements moves to each shard's leader without reordering records. If it
//     cannot reach a leader, another broker forwards.
//
// # Subscribing
//
//   - A subscription delivers the records of its shard in offset order, without duplicates. The client never drops
//     records. Event.Gap reports records that the broker dropped.
//   - After a slow-subscriber disconnect, a lost connection or a leader change, the subscription resumes at
//     [Subscription.Position], with exponential backoff and jitter. If it cannot resume, the error includes the
//     position.
//   - A stalled subscription does not block others on its connection. The connection's receive window covers
//     Config.MaxSubscriptionsPerConn stalled subscriptions, and further subscriptions use another connection.
//
// # Failure detection
//
// If the client knows another broker, it detects an unresponsive broker Config.SilenceTimeout after sending data, a
// keep-alive or a probe. A subscriber probes when records stop arriving. A closed UDP port ends that wait early.
// With one broker, Config.IdleTimeout applies.
//
// # Concurrency
//
// Client, Publisher and Forwarder are safe for concurrent use. Only one goroutine at a time may read from a
// Subscription; its other methods are safe for concurrent use. The callbacks in [SubscribeConfig] run in the
// reading goroutine and must not read from the subscription. No lock is held during a callback or while waiting for
// the network.
//
// A publisher runs two goroutines per leader, or two per shard if it is idempotent. A subscription runs none: Next reads the
// QUIC stream directly, so backpressure reaches the broker. [Client.Close] waits for all goroutines to exit.
package client
