// Package bulk tests and measures how the FelixStream controller handles many streams, with a real API server and real
// brokers. Its test is part of the controllers suite, and its benchmark is the operator-bulk suite.
package bulk
