package main

import (
	"context"
	"flag"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"felix.dev/felix/client"
)

func main() {
	// Inside a data centre, TCP costs less CPU than the default, QUIC.
	cfg := client.Config{Transport: client.TransportPreferTCP}
	addr := flag.String("addr", "127.0.0.1:5000", "address of a broker")
	flag.StringVar(&cfg.Tenant, "tenant", "dev", "tenant of the streams")
	flag.StringVar(&cfg.TokenFile, "token-file", "data/dev/token", "file that contains the token")
	flag.StringVar(&cfg.CAFile, "ca-file", "data/tls/tls.crt", "file that contains the broker's CA certificate")
	flag.Parse()
	cfg.Addrs = []string{*addr}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, cfg, slog.Default())
	stop()
	if err != nil {
		slog.Error("the worker failed", "error", err)
		os.Exit(1)
	}
}
