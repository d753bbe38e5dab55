//go:build race

package udp

// raceDetector skips the tests of GSO fallback. quic-go records a rejected train in a plain bool that its send
// goroutine writes and its main goroutine reads. The race is harmless, but the detector reports it.
const raceDetector = true
