package kubectl

import (
	"archive/tar"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"felix.dev/felix/internal/cli/kubectl/show"
)

func (a *app) reportCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "report [NAME]", Short: "Collect a support bundle",
		Long: `Collect a support bundle for a FelixBroker: Kubernetes objects, events, broker status, metrics,
configuration and recent logs. Items that could not be collected are listed in not-in-it.txt.

The only Secret read is the operator's client certificate, which is not included in the bundle.
Tokens, private keys, passwords in URLs and variables with secret-like names are redacted. Names of
streams, pods, ServiceAccounts and nodes are not. Review the bundle before sharing it.`,
		Example: "  kubectl felix report\n  kubectl felix report felix --to felix.tar.gz --tail 20000",
		Args:    argCount(0, 1),
	}
	to := cmd.Flags().String("to", "", "file to write (default felix-report-NAME-TIME.tar.gz)")
	tail := cmd.Flags().Int64("tail", 5000, "number of recent lines to collect from each log")
	a.registerBrokerCompletion(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx := cmd.Context()
		api, b, err := a.connectTo(ctx, args)
		if err != nil {
			return err
		}
		at := a.env.Now().UTC()
		name := fmt.Sprintf("felix-report-%s-%s", b.Name, at.Format("20060102-150405"))
		file := *to
		file = cmp.Or(file, name+".tar.gz")
		f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if err != nil {
			return fmt.Errorf("report: %w", err)
		}
		archive := newArchive(f, name, at)
		err = errors.Join(a.collect(ctx, api, b, archive, *tail), archive.close(), f.Close())
		if err == nil {
			err = ctx.Err()
		}
		if err != nil {
			return errors.Join(err, os.Remove(file)) // remove the file, because a partial bundle would be misleading
		}
		fmt.Fprintf(a.env.Stdout, "%s: %d files\n", file, archive.fileCount)
		for _, g := range archive.gaps {
			fmt.Fprintf(a.env.Stderr, "not collected: %s: %s\n", g.Item, g.Reason)
		}
		return nil
	}
	return cmd
}

// archive writes a tar.gz file with a single top-level directory.
type archive struct {
	dir        string
	modTime    time.Time
	gzipWriter *gzip.Writer
	tarWriter  *tar.Writer
	fileCount  int
	gaps       []show.Gap
}

func newArchive(f *os.File, dir string, at time.Time) *archive {
	z := gzip.NewWriter(f)
	return &archive{dir: dir, modTime: at, gzipWriter: z, tarWriter: tar.NewWriter(z)}
}

// add redacts recognizable secrets from text and adds it as a file.
func (r *archive) add(name, text string) error {
	text = show.RedactText(text)
	h := &tar.Header{Name: path.Join(r.dir, name), Mode: 0o600, Size: int64(len(text)), ModTime: r.modTime}
	if err := r.tarWriter.WriteHeader(h); err != nil {
		return fmt.Errorf("report: %s: %w", name, err)
	}
	if _, err := strings.NewReader(text).WriteTo(r.tarWriter); err != nil {
		return fmt.Errorf("report: %s: %w", name, err)
	}
	r.fileCount++
	return nil
}

// addGap records that item could not be collected because of err. It does nothing if err is nil or ctx has ended.
func (r *archive) addGap(ctx context.Context, item string, err error) {
	if err != nil && ctx.Err() == nil {
		r.gaps = append(r.gaps, gapOf(item, err))
	}
}

func (r *archive) close() error { return errors.Join(r.tarWriter.Close(), r.gzipWriter.Close()) }
