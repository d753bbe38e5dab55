// Package brokertest tests the Kafka listener through whole brokers. In the listener's own directory, these tests would
// make Go compile every package between the listener and the broker a second time.
package brokertest
