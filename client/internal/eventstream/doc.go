// Package eventstream pairs the event streams that a broker opens with the subscribe requests that wait for them. The
// stream and the response that contains its subscription ID can arrive in either order.
package eventstream
