package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	"felix.dev/felix/client"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "gotable:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) != 1 {
		return errors.New("usage: gotable STREAM")
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	cfg, err := client.LoadConfig()
	if err != nil {
		return err
	}
	c, err := client.Dial(ctx, cfg)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	table, err := c.OpenTable(ctx, client.Stream{Namespace: "default", Name: args[0]}, client.TableConfig{})
	if err != nil {
		return err
	}
	defer func() { _ = table.Close() }()
	if err := table.WaitSynced(ctx); err != nil {
		return err
	}
	values := map[string]string{}
	for key, value := range table.All() {
		values[key] = string(value)
	}
	return json.NewEncoder(os.Stdout).Encode(values)
}
