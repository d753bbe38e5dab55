// Package brokertest contains the fixtures that its subdirectories share. They test whole brokers: cluster, storage and
// clients. Each test package that starts a broker takes seconds to link, so add a test to one of those three.
//
// A helper that only one of them uses belongs in that package. Package parts gives tests a broker's components.
package brokertest
