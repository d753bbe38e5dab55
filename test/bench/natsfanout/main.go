package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"time"
)

type options struct {
	size, fanout, rate, window int
	duration, warmup           time.Duration
}

func main() {
	var o options
	flag.IntVar(&o.size, "size", 256, "record size in bytes")
	flag.IntVar(&o.fanout, "fanout", 10, "number of subscribers")
	flag.IntVar(&o.rate, "rate", 0, "records per second; 0 follows the slowest subscriber")
	flag.IntVar(&o.window, "window", 2<<20, "maximum bytes published but not yet delivered, with --rate 0")
	flag.DurationVar(&o.duration, "duration", 2*time.Second, "duration of the measurement")
	flag.DurationVar(&o.warmup, "warmup", time.Second, "time to run before the measurement starts")
	child := flag.Bool("server", false, "run as the server process")
	flag.Parse()
	run := o.measure
	if *child {
		run = serve
	}
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "natsfanout:", err)
		os.Exit(1)
	}
}

func (o options) measure() (err error) {
	if o.size < stampLen || o.fanout < 1 || o.rate < 0 || o.duration <= 0 {
		return fmt.Errorf("--size must be at least %d, --fanout and --duration positive, and --rate not negative", stampLen)
	}
	srv, err := startServer()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, srv.stop()) }()
	l, err := newLoad(o, srv.connect)
	if err != nil {
		return err
	}
	if _, err := l.run(o.warmup); err != nil {
		return err
	}
	before, err := srv.usage()
	if err != nil {
		return err
	}
	records, err := l.run(o.duration)
	if err != nil {
		return err
	}
	after, err := srv.usage()
	if err != nil {
		return err
	}
	fmt.Printf("broker_cpu_s_per_mdeliveries=%g broker_rss_bytes=%d",
		(after.CPU-before.CPU).Seconds()*1e6/float64(records)/float64(o.fanout), after.RSS)
	if o.rate > 0 {
		fmt.Printf(" p50_from_send_us=%d", l.medianLatency(records).Microseconds())
	}
	fmt.Println()
	return nil
}
