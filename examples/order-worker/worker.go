package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"

	"felix.dev/felix/client"
)

const group = "invoicing"

var (
	orders   = client.Stream{Namespace: "default", Name: "orders"}
	invoices = client.Stream{Namespace: "default", Name: "invoices"}
)

type order struct {
	ID       string `json:"id"`
	Customer string `json:"customer"`
	Cents    int64  `json:"cents"`
}

type invoice struct {
	Order string `json:"order"`
	Cents int64  `json:"cents"`
}

type worker struct {
	client *client.Client
	log    *slog.Logger
}

// run processes orders until ctx ends. It then lets the running handlers finish.
func run(ctx context.Context, cfg client.Config, log *slog.Logger) (err error) {
	c, err := client.Dial(ctx, cfg)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close()) }()

	w := &worker{client: c, log: log}
	return c.Consume(ctx, orders, group, client.ConsumeConfig{
		Concurrency: 8,
		OnError:     func(err error) { log.Warn("retrying a request", "error", err) },
		OnLost: func(shard uint32, records uint64) {
			log.Error("orders were removed before they were invoiced", "shard", shard, "orders", records)
		},
	}, w.handle)
}

// handle publishes the invoice for one order. It is safe to repeat, because the broker discards a repeated message ID.
func (w *worker) handle(ctx context.Context, d client.Delivery) error {
	o, err := parseOrder(d.Payload)
	if err != nil {
		w.log.Warn("rejected an order", "shard", d.Shard, "offset", d.Offset, "error", err)
		return client.GiveUp(err) // another attempt would fail too
	}
	payload, err := json.Marshal(invoice{Order: o.ID, Cents: o.Cents})
	if err != nil {
		return err
	}
	receipt, err := w.client.Publish(ctx, invoices, client.Message{
		ID:      group + "/" + o.ID, // unlike the order's position, its ID is the same after a restore
		Key:     []byte(o.Customer),
		Payload: payload,
	})
	if err != nil {
		w.log.Warn("cannot publish an invoice", "order", o.ID, "attempt", d.Attempts, "error", err)
		return fmt.Errorf("publish the invoice: %w", err) // retried after the group's backoff
	}
	w.log.Info("invoiced", "order", o.ID, "duplicate", receipt.Duplicate)
	return nil
}

func parseOrder(payload []byte) (o order, err error) {
	if err := json.Unmarshal(payload, &o); err != nil {
		return o, fmt.Errorf("invalid order: %w", err)
	}
	if o.ID == "" || o.Customer == "" || o.Cents <= 0 {
		return o, errors.New("invalid order: id, customer and a positive cents are required")
	}
	return o, nil
}
