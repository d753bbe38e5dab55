package main

import (
	"bufio"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

type endpoint struct {
	Addr        string
	Certificate []byte
}

type usage struct {
	CPU time.Duration
	RSS int
}

// serve prints the server's endpoint, and then its usage for each line of input, until the input ends.
func serve() error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	template := &x509.Certificate{NotAfter: time.Now().Add(24 * time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return err
	}
	srv, err := server.NewServer(&server.Options{
		Host: "127.0.0.1", Port: server.RANDOM_PORT, NoLog: true, NoSigs: true, TLSTimeout: timeout.Seconds(),
		TLSConfig: &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}},
	})
	if err != nil {
		return err
	}
	srv.Start()
	defer srv.Shutdown()
	if !srv.ReadyForConnections(timeout) {
		return errors.New("the NATS server did not start")
	}
	out := json.NewEncoder(os.Stdout)
	err = out.Encode(endpoint{srv.Addr().String(), der})
	for in := bufio.NewScanner(os.Stdin); err == nil && in.Scan(); {
		var u usage
		if u, err = ownUsage(); err == nil {
			err = out.Encode(u)
		}
	}
	return err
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
	return usage{time.Duration(times.Utime.Nano() + times.Stime.Nano()), resident * os.Getpagesize()}, err
}
