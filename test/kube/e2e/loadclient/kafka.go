package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"felix.dev/felix/test/kube/e2e/report"
)

// kafkaRun produces records with a Kafka client, and then consumes them in a group. Its report is valid only after
// execute has returned.
type kafkaRun struct {
	settings

	result report.Report
}

func (k *kafkaRun) stop() {}

func (k *kafkaRun) report() report.Report { return k.result }

func (k *kafkaRun) execute(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, k.timeout)
	defer cancel()
	k.result = report.Report{Run: k.runID, Done: true}
	if err := k.produceAndConsume(ctx); err != nil {
		k.result.Failed = err.Error()
		if refusal, ok := errors.AsType[*kerr.Error](err); ok {
			k.result.Refusal = refusal.Message
		}
	}
}

func (k *kafkaRun) produceAndConsume(ctx context.Context) error {
	cl, err := k.newClient()
	if err != nil {
		return err
	}
	defer cl.Close()
	missing := map[string]bool{}
	records := make([]*kgo.Record, k.recordLimit)
	for i := range records {
		key := fmt.Sprintf("%s-%d", k.runID, i)
		records[i], missing[key] = kgo.KeyStringRecord(key, "value"), true
	}
	k.result.Published = uint64(len(records))
	if err := cl.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return fmt.Errorf("produce: %w", err)
	}
	k.result.Acked = k.result.Published
	for len(missing) > 0 {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			k.result.Lost = uint64(len(missing))
			return fmt.Errorf("consume: %w", err)
		}
		fetches.EachRecord(func(r *kgo.Record) { delete(missing, string(r.Key)) })
	}
	k.result.Received = k.result.Acked
	if err := cl.CommitUncommittedOffsets(ctx); err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	return nil
}

func (s settings) credentials() (_ *tls.Config, token string, _ error) {
	bundle, caErr := os.ReadFile(s.caFile)
	text, tokenErr := os.ReadFile(s.tokenFile)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(bundle)
	return &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}, strings.TrimSpace(string(text)), errors.Join(caErr, tokenErr)
}

// newClient returns a client that reads the stream from its start, in a group of its own.
func (k *kafkaRun) newClient() (*kgo.Client, error) {
	config, token, err := k.credentials()
	if err != nil {
		return nil, err
	}
	namespace, topic, _ := strings.Cut(k.stream, "/")
	mechanism := plain.Auth{User: k.tenant + "/" + namespace, Pass: token}.AsMechanism()
	if k.kafkaMechanism == "OAUTHBEARER" { // the tenant defaults to the ServiceAccount's namespace
		mechanism = oauth.Auth{Token: token, Extensions: map[string]string{"namespace": namespace}}.AsMechanism()
	}
	return kgo.NewClient(
		kgo.SeedBrokers(k.kafkaAddr), kgo.DialTLSConfig(config), kgo.SASL(mechanism),
		kgo.DefaultProduceTopic(topic), kgo.ConsumeTopics(topic), kgo.ConsumerGroup(k.runID), kgo.DisableAutoCommit(),
	)
}
