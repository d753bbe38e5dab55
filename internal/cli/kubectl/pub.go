package kubectl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
)

func (a *app) pubCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "pub STREAM [RECORD...] [-- FLAGS...]", Short: "Publish records",
		Long: `Publish records to a FelixStream. Without RECORD arguments or --file, each line of standard input
is one record. Flags after -- are passed to 'felix pub'.` + connectionHelp,
		Example: `  kubectl felix pub orders hello world
  kubectl felix pub orders --file orders.jsonl --account shop -- --idempotent
  kubectl felix pub orders -- --key customer-7 < records.txt`,
	}
	f := &clientFlags{}
	f.register(a, cmd)
	file := cmd.Flags().StringP("file", "f", "", "read records from this file, one per line")
	separator := cmd.Flags().String("key-separator", "", "split each record into key and payload at the first occurrence of this string")
	a.registerStreamCompletion(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		positional, passthrough := splitAtDash(cmd, args)
		if *separator != "" {
			passthrough = append([]string{"--key-separator=" + *separator}, passthrough...)
		}
		var stream, records []string
		if f.wireName == "" && len(positional) > 0 {
			stream, records = positional[:1], positional[1:]
		} else {
			records = positional
		}
		in, err := a.openRecords(records, *file)
		if err != nil {
			return err
		}
		defer in.Close()
		ctx := cmd.Context()
		api, err := a.connect()
		if err != nil {
			return err
		}
		b, client, err := f.resolveClient(ctx, api, a.account, "pub", a.env.Suffix(), stream)
		if err != nil {
			return err
		}
		client.Args, client.Stdin = passthrough, true
		if len(records) > 0 && records[len(records)-1] == "" {
			// Without --exact, felix pub drops trailing empty lines. Older images do not support the flag, so pass it
			// only when the last record is empty.
			client.Args = append([]string{"--exact"}, passthrough...)
		}
		if done, err := a.runForwarded(ctx, api, f, b, client, in); done {
			return err
		}
		p, err := a.startClient(ctx, api, b, client)
		if err != nil {
			return err
		}
		defer p.cleanup()
		if err := p.sendStdin(ctx, in); err != nil {
			return err
		}
		if err := p.followLog(ctx, a.env.Stderr); err != nil {
			return err
		}
		return p.awaitExit(ctx, podExitTimeout, "pod "+p.pod.Name+" is still running but its output was disconnected; some records may not have been published")
	}
	return cmd
}

// stdinFailure returns the error for a pod whose input could not be sent. If the pod has already failed, the pod's
// error message and exit status take precedence over feedErr.
func (p *clientPod) stdinFailure(ctx context.Context, feedErr error) error {
	unsent := "send records to pod " + p.pod.Name + ": " + oneLine(feedErr)
	status := p.awaitExit(ctx, stdinFailureTimeout, unsent)
	if _, ended := errors.AsType[*statusError](status); status != nil && !ended {
		return status
	}
	if err := p.followLog(ctx, p.app.env.Stderr); err != nil {
		return err
	}
	if status == nil {
		return errors.New(unsent)
	}
	return status
}

// openRecords returns the input to publish, with one record per line.
func (a *app) openRecords(given []string, file string) (io.ReadCloser, error) {
	switch {
	case len(given) > 0 && file != "":
		return nil, usagef("specify either RECORD arguments or --file, not both")
	case len(given) == 1 && given[0] == "-":
		return nil, usagef(`the RECORD "-" is ambiguous: omit it to read standard input, which can also contain a dash`)
	case file != "" && file != "-":
		r, err := os.Open(file)
		if err != nil {
			return nil, fmt.Errorf("read records: %w", err)
		}
		return r, nil
	case len(given) == 0:
		return io.NopCloser(a.env.Stdin), nil
	}
	for _, r := range given {
		if strings.ContainsAny(r, "\r\n") {
			return nil, usagef("a RECORD argument must not contain a line break")
		}
	}
	return io.NopCloser(strings.NewReader(strings.Join(given, "\n") + "\n")), nil
}
