package kubectl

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
	"felix.dev/felix/internal/cli/kubectl/decide"
	"felix.dev/felix/internal/cli/kubectl/kube"
	"felix.dev/felix/internal/cli/kubectl/show"
	"felix.dev/felix/internal/text/usertext"
)

const (
	exitOK      = 0
	exitFailure = 1
	exitUsage   = 2
)

type usageError struct{ err error }

func (e *usageError) Error() string { return e.err.Error() }
func (e *usageError) Unwrap() error { return e.err }

func usagef(format string, args ...any) error { return &usageError{fmt.Errorf(format, args...)} }

// statusError sets the exit status of a command whose error message has already been printed.
type statusError struct {
	status int
	remedy string // advice for the user, or empty if there is none
}

func (e *statusError) Error() string { return fmt.Sprintf("exit status %d", e.status) }

// printError prints err and its remedy, and returns the exit status.
func printError(ctx context.Context, w io.Writer, cmd *cobra.Command, err error) int {
	var status *statusError
	var usage *usageError
	if r, ok := errors.AsType[*decide.Refusal](err); ok && r.Remedy == decide.NameOneBroker && cmd.Flags().Lookup("broker") != nil {
		err = &decide.Refusal{Reason: r.Reason, Remedy: "specify one with --broker"} // the arguments name something else
	}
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
	case errors.Is(context.Cause(ctx), errStdoutClosed):
		return exitOK
	case ctx.Err() != nil:
		fmt.Fprintln(w, "kubectl felix: interrupted")
	default:
		fmt.Fprintln(w, "kubectl felix: "+oneLine(err))
	}
	if partial, ok := errors.AsType[*partialError](err); ok {
		fmt.Fprintln(w, "  "+partial.advice)
	} else if remedy := remedyOf(err); remedy != "" {
		fmt.Fprintln(w, "  "+remedy)
	}
	return exitFailure
}

// partialError is the error of an operation that continues in the background or must be finished manually. The advice
// on how to proceed is printed even if the command was interrupted.
type partialError struct {
	err    error
	advice string
}

func (e *partialError) Error() string { return e.err.Error() }
func (e *partialError) Unwrap() error { return e.err }

func partialErrorf(err error, format string, args ...any) error {
	if err == nil {
		return nil
	}
	return &partialError{err, fmt.Sprintf(format, args...)}
}

func oneLine(err error) string {
	return usertext.Escape(strings.Join(strings.FieldsFunc(err.Error(), func(r rune) bool { return r == '\n' || r == '\r' }), "; "))
}

// remedyOf returns advice for an authentication or permission error, and "" for other errors.
func remedyOf(err error) string {
	if denied, ok := errors.AsType[*kube.Denied](err); ok {
		return denied.Remedy()
	}
	if _, ok := errors.AsType[*kube.UnauthenticatedError](err); ok {
		return "log in again, then check your identity with 'kubectl auth whoami'"
	}
	if adminErr, ok := errors.AsType[*admin.Error](err); ok && adminErr.Code == admin.CodeForbidden {
		return "grant this permission to the --account ServiceAccount in a Role, or omit --account"
	}
	return ""
}

// gapOf describes an optional part of the output that was omitted because of err, such as a missing permission.
func gapOf(item string, err error) show.Gap {
	if denied, ok := errors.AsType[*kube.Denied](err); ok {
		return show.Gap{Item: item, Reason: denied.Error(), Remedy: denied.Remedy()}
	}
	return show.Gap{Item: item, Reason: oneLine(err), Remedy: remedyOf(err)}
}

func (a *app) printEncoded(output string, value any) error {
	if output == "yaml" {
		text, err := yaml.Marshal(value)
		if err != nil {
			return fmt.Errorf("print: %w", err)
		}
		_, err = a.env.Stdout.Write(text)
		return err
	}
	e := json.NewEncoder(usertext.EscapingWriter{To: a.env.Stdout})
	e.SetIndent("", "  ")
	e.SetEscapeHTML(false)
	return e.Encode(value)
}
