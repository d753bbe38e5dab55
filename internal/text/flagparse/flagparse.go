package flagparse

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"felix.dev/felix/internal/text/parse"
)

// These flags have a plain integer or string type, but their values are parsed as sizes or directory paths.
var (
	sizeFlags      = []string{"size", "volume", "window"}
	directoryFlags = []string{"data", "dir", "out"}
)

// parseFlag parses text with package parse and stores the result in value. pflag itself accepts only Go's syntax.
func parseFlag(name string, value pflag.Value, text string) error {
	var parsed any
	var err error
	switch kind := value.Type(); kind {
	case "duration":
		parsed, err = parse.Duration(text)
	case "string":
		parsed, err = parse.Path(text)
	case "float64":
		f, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
		if err != nil || math.IsNaN(f) {
			return errors.New("expected a number such as 1000 or 0.5")
		}
		parsed = f
	default:
		if parsed, err = parse.Int(text); err != nil && slices.Contains(sizeFlags, name) {
			parsed, err = parse.Size(text)
		}
		if err != nil && kind == "uint64" && value.Set(text) == nil {
			return nil // a valid uint64 that is too large for parse.Int
		}
		if strings.HasPrefix(kind, "uint") && !errors.Is(err, parse.ErrAmbiguous) && (err != nil || strings.HasPrefix(text, "-")) {
			return errors.New("expected a non-negative integer such as 1000")
		}
	}
	if err == nil && value.Set(fmt.Sprint(parsed)) != nil {
		return errors.New("the number is out of range")
	}
	return err
}

type parsedFlag struct {
	pflag.Value

	name string
}

// Set implements pflag.Value.
func (f parsedFlag) Set(text string) error { return parseFlag(f.name, f.Value, text) }

// Apply makes the numeric, duration and directory flags of cmd and its subcommands accept the syntax of package parse.
func Apply(cmd *cobra.Command) {
	ApplySet(cmd.Flags())
	ApplySet(cmd.PersistentFlags())
	for _, sub := range cmd.Commands() {
		Apply(sub)
	}
}

// ApplySet is like Apply for one set of flags.
func ApplySet(flags *pflag.FlagSet) {
	numeric := []string{"duration", "float64", "int", "int32", "int64", "uint", "uint16", "uint32", "uint64"}
	flags.VisitAll(func(f *pflag.Flag) {
		if kind := f.Value.Type(); slices.Contains(numeric, kind) || kind == "string" && slices.Contains(directoryFlags, f.Name) {
			f.Value = parsedFlag{f.Value, f.Name}
		}
		if f.DefValue == "0s" {
			f.DefValue = "0" // makes pflag omit the default from the help text
		}
	})
}
