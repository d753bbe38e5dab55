package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/pflag"

	"felix.dev/felix/client"
	"felix.dev/felix/test/kube/e2e/report"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	code := realMain(ctx, os.Args[1:])
	stop()
	os.Exit(code)
}

type settings struct {
	addrs             []string
	tenant            string
	stream            string
	tokenFile, caFile string
	listen            string
	runID             string
	publishers        int
	rate              int
	size              int
	recordLimit       int
	readOnly          bool
	idle              bool
	poolSize          int
	connections       int
	timeout           time.Duration
	kafkaAddr         string
	kafkaMechanism    string
	sites             []string
}

type workload interface {
	execute(ctx context.Context)
	stop()
	report() report.Report
}

func parseFlags(args []string) (settings, error) {
	var s settings
	var first string
	flags := pflag.NewFlagSet("loadclient", pflag.ContinueOnError)
	flags.StringSliceVar(&s.addrs, "addr", nil, "brokers' host:port")
	flags.StringVar(&first, "first", "", "host:port of the broker to try before those")
	flags.StringVar(&s.tenant, "tenant", "", "tenant")
	flags.StringVar(&s.stream, "stream", "", "NAMESPACE/NAME of the stream")
	flags.StringVar(&s.tokenFile, "token-file", "/var/run/secrets/felix/token", "file with the token")
	flags.StringVar(&s.caFile, "ca-file", "/etc/felix/ca/ca.crt", "file with the certificates to trust")
	flags.StringVar(&s.listen, "listen", ":9090", "address for HTTP")
	flags.StringVar(&s.runID, "run", "", "what the run's records are marked with")
	flags.IntVar(&s.publishers, "publishers", 4, "publishers, each with a key of its own")
	flags.IntVar(&s.rate, "rate", 50, "records a second of each publisher")
	flags.IntVar(&s.size, "size", 128, "bytes of a record")
	flags.IntVar(&s.recordLimit, "once", 0, "end after so many acknowledged records, and print the report")
	flags.BoolVar(&s.readOnly, "read-only", false, "only read; with --once 1, report whether that is allowed")
	flags.IntVar(&s.poolSize, "crowd", 0, "only read, with so many subscriptions, what the publishers of another client's --run publish")
	flags.IntVar(&s.connections, "connections", 1, "connections of a crowd, at least")
	flags.BoolVar(&s.idle, "idle", false, "connect a crowd over TCP with rare probes and long timeouts, so that it needs little CPU")
	flags.StringVar(&s.kafkaMechanism, "kafka", "", "use the Kafka protocol with this SASL mechanism, PLAIN or OAUTHBEARER; requires --once")
	flags.StringVar(&s.kafkaAddr, "kafka-addr", "", "bootstrap host:port for --kafka")
	flags.StringSliceVar(&s.sites, "sites", nil, "FelixBrokers that mirror each other, with their credentials in /sites/NAME")
	flags.DurationVar(&s.timeout, "patience", 2*time.Minute, "how long to wait for the first answer, and for what is due at the end")
	if err := flags.Parse(args); err != nil {
		return s, err
	}
	if first != "" {
		s.addrs = append([]string{first}, s.addrs...)
	}
	if len(s.addrs) == 0 || s.tenant == "" || !strings.Contains(s.stream, "/") || s.runID == "" {
		return s, errors.New("--addr, --tenant, --stream NAMESPACE/NAME and --run are needed")
	}
	return s, nil
}

func realMain(ctx context.Context, args []string) int {
	s, err := parseFlags(args)
	if err != nil {
		fmt.Fprintln(os.Stderr, "loadclient:", err)
		return 2
	}
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	var w workload = newRun(s, log)
	if s.poolSize > 0 {
		w = newSubscriberPool(s, log)
	}
	if s.kafkaMechanism != "" {
		w = &kafkaRun{settings: s}
	}
	if len(s.sites) > 0 {
		w = newFailoverRun(s, log)
	}
	if s.recordLimit > 0 {
		w.execute(ctx)
		return printReport(w)
	}
	return serve(ctx, s.listen, w, log)
}

func printReport(w workload) int {
	result := w.report()
	if err := json.NewEncoder(os.Stdout).Encode(result); err != nil || result.Failed != "" || result.Refusal != "" {
		return 1
	}
	return 0
}

// serve runs the workload and the HTTP API. It keeps serving until ctx ends, so that the test can fetch the final
// report.
func serve(ctx context.Context, listen string, load workload, log *slog.Logger) int {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /report", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(load.report()); err != nil {
			log.Warn("report not sent", "err", err)
		}
	})
	mux.HandleFunc("POST /stop", func(w http.ResponseWriter, _ *http.Request) {
		load.stop()
		w.WriteHeader(http.StatusAccepted)
	})
	if f, ok := load.(*failoverRun); ok {
		mux.HandleFunc("POST /move", func(http.ResponseWriter, *http.Request) { f.moves <- struct{}{} })
	}
	server := &http.Server{Addr: listen, Handler: mux, ReadHeaderTimeout: 5 * time.Second}
	done := make(chan struct{})
	go func() {
		defer close(done)
		load.execute(ctx)
	}()
	go func() {
		<-ctx.Done()
		_ = server.Close()
	}()
	if err := server.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
		log.Error("cannot serve", "err", err)
		return 1
	}
	<-done
	return 0
}

// config returns the client configuration. The token file is read on every use, because the kubelet rotates it.
func (s settings) config(log *slog.Logger) client.Config {
	return client.Config{
		Addrs: s.addrs, Tenant: s.tenant, CAFile: s.caFile, Log: log,
		TokenSource: func(context.Context) (string, error) {
			token, err := os.ReadFile(s.tokenFile)
			return strings.TrimSpace(string(token)), err
		},
		PublishTimeout: max(s.timeout, 2*time.Minute),
	}
}
