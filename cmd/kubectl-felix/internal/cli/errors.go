package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"sigs.k8s.io/yaml"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/cmd/kubectl-felix/internal/kube"
	"felix.dev/felix/cmd/kubectl-felix/internal/show"
	"felix.dev/felix/internal/usertext"
)

// Exit statuses; doc.go says what they mean.
const (
	exitOK      = 0
	exitFailure = 1
	exitUsage   = 2
)

// usageError is a command line that makes no sense.
type usageError struct{ err error }

func (e *usageError) Error() string { return e.err.Error() }
func (e *usageError) Unwrap() error { return e.err }

func usagef(format string, args ...any) error { return &usageError{fmt.Errorf(format, args...)} }

// statusError ends the process with a status of its own. What there is to say has been said.
type statusError struct {
	status int
	remedy string // printed if it is not empty
}

func (e *statusError) Error() string { return fmt.Sprintf("exit status %d", e.status) }

// report says what went wrong, and returns the exit status.
func report(ctx context.Context, w io.Writer, cmd *cobra.Command, err error) int {
	var status *statusError
	var usage *usageError
	switch {
	case err == nil:
		return exitOK
	case errors.As(err, &status):
		if status.remedy != "" {
			fmt.Fprintln(w, "  "+status.remedy)
		}
		return status.status
	case errors.As(err, &usage):
		fmt.Fprintf(w, "kubectl felix: %s; see '%s --help'\n", oneLine(err), cmd.CommandPath())
		return exitUsage
	case errors.Is(context.Cause(ctx), errEnough):
		return exitOK
	case ctx.Err() != nil:
		fmt.Fprintln(w, "kubectl felix: interrupted")
	default:
		fmt.Fprintln(w, "kubectl felix: "+oneLine(err))
	}
	if half, ok := errors.AsType[*halfDoneError](err); ok {
		fmt.Fprintln(w, "  "+half.then)
	} else if remedy := remedyOf(err); remedy != "" {
		fmt.Fprintln(w, "  "+remedy)
	}
	return exitFailure
}

// halfDoneError is an error after which something goes on by itself, or has to be gone on with by hand: whoever interrupts
// the command hears of that as well.
type halfDoneError struct {
	err  error
	then string
}

func (e *halfDoneError) Error() string { return e.err.Error() }
func (e *halfDoneError) Unwrap() error { return e.err }

func halfDone(err error, format string, args ...any) error {
	if err == nil {
		return nil
	}
	return &halfDoneError{err, fmt.Sprintf(format, args...)}
}

func oneLine(err error) string {
	return usertext.Escape(strings.Join(strings.FieldsFunc(err.Error(), func(r rune) bool { return r == '\n' || r == '\r' }), "; "))
}

// remedyOf says how somebody comes to a permission that is missing; empty: it is none.
func remedyOf(err error) string {
	if denied, ok := errors.AsType[*kube.Denied](err); ok {
		return denied.Remedy()
	}
	if _, ok := errors.AsType[*kube.StrangerError](err); ok {
		return "log in again, then check your identity with 'kubectl auth whoami'"
	}
	if asked, ok := errors.AsType[*admin.Error](err); ok && asked.Code == admin.CodeForbidden {
		return "grant this permission to the --account ServiceAccount in a Role, or omit --account"
	}
	return ""
}

// gapOf is an error of a part that a verb can do without. A missing permission is one; that brokers do not answer as well.
func gapOf(what string, err error) show.Gap {
	if denied, ok := errors.AsType[*kube.Denied](err); ok {
		return show.Gap{What: what, Why: denied.Error(), Remedy: denied.Remedy()}
	}
	return show.Gap{What: what, Why: oneLine(err), Remedy: remedyOf(err)}
}

// print prints a value as JSON or YAML.
func (a *app) print(output string, value any) error {
	if output == "yaml" {
		text, err := yaml.Marshal(value)
		if err != nil {
			return fmt.Errorf("print: %w", err)
		}
		_, err = a.env.Stdout.Write(text)
		return err
	}
	e := json.NewEncoder(a.env.Stdout)
	e.SetIndent("", "  ")
	e.SetEscapeHTML(false)
	return e.Encode(value)
}
