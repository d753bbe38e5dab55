// Package pubsub runs the client commands of felix with an existing client. It only forwards, so that programs that
// import it keep compiling. It is not a supported API.
package pubsub
