package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"syscall"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

const serverCommand = "nats-server"

type serverConfig struct {
	Identity          identity
	Port, ClusterPort int
	Routes            []int
	StoreDir          string // JetStream data directory; empty disables JetStream
	SyncAlways        bool
}

// request asks a server process for its resource usage, and optionally to restart its NATS server.
type request struct {
	Restart    bool
	SyncAlways bool // whether the restarted server syncs every write; ignored without Restart
}

type usage struct {
	CPU time.Duration
	RSS int
	At  time.Time
}

// serve runs a NATS server with the serverConfig read from standard input. It then prints its resource usage for each
// request until the input ends.
func serve() error {
	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	var cfg serverConfig
	if err := in.Decode(&cfg); err != nil {
		return err
	}
	srv, err := cfg.start()
	if err != nil {
		return err
	}
	for {
		var r request
		switch err := in.Decode(&r); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		}
		if r.Restart {
			srv.Shutdown()
		}
		u, err := ownUsage()
		if err == nil && r.Restart {
			cfg.SyncAlways = cfg.SyncAlways || r.SyncAlways
			srv, err = cfg.start()
		}
		if err != nil {
			return err
		}
		u.At = time.Now()
		if err := out.Encode(u); err != nil {
			return err
		}
	}
}

func (c serverConfig) start() (*server.Server, error) {
	conf, err := c.Identity.config()
	if err != nil {
		return nil, err
	}
	o := &server.Options{
		ServerName: localAddr(c.Port), Host: "127.0.0.1", Port: c.Port, NoLog: true, NoSigs: true,
		TLSConfig: conf, TLSTimeout: timeout.Seconds(),
		DisableShortFirstPing: true, // the early ping is a connection cost that would distort the measurement

		JetStream: c.StoreDir != "", StoreDir: c.StoreDir, SyncAlways: c.SyncAlways,
	}
	if c.ClusterPort != 0 {
		o.Cluster = server.ClusterOpts{Name: "bench", Host: o.Host, Port: c.ClusterPort, TLSConfig: conf, TLSTimeout: o.TLSTimeout}
	}
	for _, port := range c.Routes {
		o.Routes = append(o.Routes, &url.URL{Scheme: "nats", Host: localAddr(port)})
	}
	srv, err := server.NewServer(o)
	if err != nil {
		return nil, err
	}
	srv.Start()
	if !srv.ReadyForConnections(timeout) {
		return nil, errors.New("the NATS server did not start")
	}
	return srv, nil
}

func ownUsage() (usage, error) {
	var times syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &times); err != nil {
		return usage{}, err
	}
	statm, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		return usage{}, err
	}
	var total, resident int
	_, err = fmt.Sscan(string(statm), &total, &resident)
	return usage{CPU: time.Duration(times.Utime.Nano() + times.Stime.Nano()), RSS: resident * os.Getpagesize()}, err
}
