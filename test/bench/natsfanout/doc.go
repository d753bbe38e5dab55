// Command natsfanout applies the fan-out and latency loads of `felix bench` to core NATS, with TLS 1.3 and one
// connection per subscriber. The server runs in a child process, whose CPU time and memory are measured. It needs Linux.
//
//	natsfanout --size 4096 --fanout 100              # saturated
//	natsfanout --size 256 --fanout 1000 --rate 10    # paced
//
// It prints one line of name=value pairs, named as in Felix's report, and fails unless every record is delivered. It is
// a separate module, so that Felix does not depend on NATS.
package main
