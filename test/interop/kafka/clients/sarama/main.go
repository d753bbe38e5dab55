// Command sarama drives the sarama client. clients_test.go describes the arguments, input and output.
package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/IBM/sarama"
)

func main() {
	version := flag.String("version", sarama.DefaultVersion.String(), "the Kafka version that sarama assumes")
	flag.Parse()
	if err := run(*version, flag.Args()); err != nil {
		log.Fatal(err)
	}
}

func run(version string, args []string) (err error) {
	config := sarama.NewConfig()
	if config.Version, err = sarama.ParseKafkaVersion(version); err != nil {
		return err
	}
	if args[2] == "produce" {
		return produce(*config, args[:1], args[1])
	}
	count, err := strconv.Atoi(args[3])
	if err != nil {
		return err
	}
	return consume(config, args[:1], args[1], count)
}

func produce(config sarama.Config, addrs []string, topic string) error {
	config.Producer.Idempotent, config.Producer.RequiredAcks, config.Producer.Return.Successes = true, sarama.WaitForAll, true
	config.Net.MaxOpenRequests = 1
	byCodec := make(map[string][]*sarama.ProducerMessage)
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		m := &sarama.ProducerMessage{Topic: topic, Key: sarama.StringEncoder(fields[1]), Headers: []sarama.RecordHeader{{Key: []byte("codec"), Value: []byte(fields[0])}}}
		if fields[2] != "null" {
			m.Value = sarama.StringEncoder(fields[2])
		}
		byCodec[fields[0]] = append(byCodec[fields[0]], m)
	}
	for codec, messages := range byCodec {
		own := config
		if err := own.Producer.Compression.UnmarshalText([]byte(codec)); err != nil {
			return err
		}
		producer, err := sarama.NewSyncProducer(addrs, &own)
		if err != nil {
			return err
		}
		if err := errors.Join(producer.SendMessages(messages), producer.Close()); err != nil {
			return err
		}
	}
	return lines.Err()
}

func consume(config *sarama.Config, addrs []string, topic string, count int) error {
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	group, err := sarama.NewConsumerGroup(addrs, topic, config)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	p := &printer{done: cancel}
	p.left.Store(int64(count))
	return errors.Join(group.Consume(ctx, []string{topic}, p), group.Close())
}

// printer prints records, and calls done after the last one.
type printer struct {
	left atomic.Int64
	done func()
}

func (*printer) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (*printer) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (p *printer) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		if m.Value == nil {
			m.Value = []byte("null")
		}
		fmt.Printf("%s %s %s\n", m.Headers[0].Value, m.Key, m.Value)
		if session.MarkMessage(m, ""); p.left.Add(-1) == 0 {
			p.done()
		}
	}
	return nil
}
