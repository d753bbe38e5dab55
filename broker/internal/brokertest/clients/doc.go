// Package clients tests the client protocols, authentication, relays, consumer groups and caches through whole brokers.
//
// The files named kafka_* test the Kafka listener. In the listener's own directory, they would make Go compile every
// package between the listener and the broker a second time.
package clients
