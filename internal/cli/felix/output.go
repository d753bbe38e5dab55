package felix

import (
	"encoding/json"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"sigs.k8s.io/yaml"

	"felix.dev/felix/internal/text/parse"
	"felix.dev/felix/internal/text/term"
)

// enumFlag is a flag with a fixed set of values.
type enumFlag struct {
	value   string
	allowed []string
}

func newEnumFlag(allowed ...string) enumFlag { return enumFlag{value: allowed[0], allowed: allowed} }

// String implements pflag.Value.
func (c *enumFlag) String() string { return c.value }

// Type implements pflag.Value. Help shows the result as the flag's argument.
func (c *enumFlag) Type() string { return strings.Join(c.allowed, "|") }

// Set implements pflag.Value.
func (c *enumFlag) Set(s string) (err error) {
	c.value, err = parse.Enum(s, c.allowed...)
	return err
}

// register adds the flag and its completion to a command.
func (c *enumFlag) register(cmd *cobra.Command, name, short, usage string) {
	cmd.Flags().VarP(c, name, short, usage)
	values := slices.Clone(c.allowed)
	_ = cmd.RegisterFlagCompletionFunc(name, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp)) // fails only for a flag that does not exist
}

func outputFlag(cmd *cobra.Command) *enumFlag {
	c := newEnumFlag("table", "json", "yaml")
	c.register(cmd, "output", "o", "output format")
	return &c
}

// printAs writes value as JSON or YAML. For any other format, it writes the table that the callback returns.
func printAs(w io.Writer, format string, value any, table func() *term.Table) error {
	switch format {
	case "json":
		encoder := json.NewEncoder(term.Escaping(w))
		encoder.SetEscapeHTML(false)
		encoder.SetIndent("", "  ")
		return encoder.Encode(value)
	case "yaml":
		text, err := yaml.Marshal(value)
		if err != nil {
			return err
		}
		_, err = term.Escaping(w).Write(text)
		return err
	}
	return table().Write(w)
}
