package felix

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"felix.dev/felix/internal/cli/settings"
	"felix.dev/felix/internal/text/term"
)

// Help text wraps at the terminal's width, clamped to these limits, or at helpWidth if there is no terminal.
const (
	minHelpWidth = 60
	helpWidth    = 80
	maxHelpWidth = 100
)

// setHelp installs the help format for a command tree. It wraps text to the terminal's width and lists a
// command's own flags before the connection flags.
func (a *app) setHelp(root *cobra.Command) {
	width := helpWidth
	if w := term.Width(a.env.Stdout); w > 0 {
		width = min(max(w, minHelpWidth), maxHelpWidth)
	}
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		_, err := io.WriteString(cmd.OutOrStderr(), usageText(cmd, width))
		return err
	})
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) {
		about := cmd.Long
		about = cmp.Or(about, cmd.Short+".")
		fmt.Fprintf(cmd.OutOrStdout(), "%s%s", reflow(about, width), usageText(cmd, width))
	})
	root.SetHelpCommand(a.helpCommand(root))
}

func (a *app) helpCommand(root *cobra.Command) *cobra.Command {
	return &cobra.Command{
		Use:   "help [COMMAND...]",
		Short: "Show help for a command",
		ValidArgsFunction: func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
			at, rest, err := root.Find(args)
			if err != nil || len(rest) > 0 {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			var names []string
			for _, c := range at.Commands() {
				if c.IsAvailableCommand() {
					names = append(names, c.Name()+"\t"+c.Short)
				}
			}
			return names, cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(_ *cobra.Command, args []string) error {
			at, rest, err := root.Find(args)
			if err == nil && len(rest) == 0 {
				return at.Help()
			}
			return usagef("unknown command %q", strings.Join(args, " "))
		},
	}
}

// usageText returns a command's help without the description.
func usageText(cmd *cobra.Command, width int) string {
	var b strings.Builder
	section := func(title, text string) {
		if text != "" {
			fmt.Fprintf(&b, "\n%s:\n%s\n", title, strings.TrimRight(text, "\n"))
		}
	}
	use := "  " + cmd.UseLine()
	if cmd.HasAvailableSubCommands() {
		use = "  " + cmd.CommandPath() + " COMMAND"
	}
	section("Usage", use)
	if len(cmd.Aliases) > 0 {
		section("Aliases", "  "+cmd.NameAndAliases())
	}
	section("Examples", cmd.Example)
	commands := func(of string) string {
		var b strings.Builder
		for _, c := range cmd.Commands() {
			if c.GroupID == of && c.IsAvailableCommand() {
				fmt.Fprintln(&b, wrapHanging(fmt.Sprintf("  %-*s ", cmd.NamePadding(), c.Name())+" "+c.Short, width))
			}
		}
		return b.String()
	}
	for _, g := range cmd.Groups() {
		section(strings.TrimSuffix(g.Title, ":"), commands(g.ID))
	}
	section("Commands", commands(""))

	own, connection := splitFlags(cmd)
	section("Flags", flagsText(own, width))
	section("Connection flags ('felix context' shows the effective values)", flagsText(connection, width))
	if cmd.HasAvailableSubCommands() {
		fmt.Fprintf(&b, "\nRun '%s COMMAND --help' for details of a command.\n", cmd.CommandPath())
	}
	return b.String()
}

// flagHelp is a flag's syntax, such as "-n, --count uint", and its description including the default.
type flagHelp struct{ syntax, description string }

// splitFlags returns the help for a command's own flags and for its connection flags.
func splitFlags(cmd *cobra.Command) (own, connection []flagHelp) {
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		// pflag formats value types and defaults only for a whole flag set, so put the flag in a set of its own.
		single := pflag.NewFlagSet("", pflag.ContinueOnError)
		single.AddFlag(f)
		syntax, description, _ := strings.Cut(strings.TrimSpace(single.FlagUsages()), "  ")
		syntax = strings.TrimSuffix(syntax, "[=true|false]") // it would push most switches out of the first column
		help := flagHelp{syntax, strings.TrimSpace(description)}
		if len(f.Annotations[settings.Annotation]) > 0 {
			connection = append(connection, help)
		} else {
			own = append(own, help)
		}
	})
	return own, connection
}

// flagColumn is the column at which flag descriptions start.
const flagColumn = 28

// flagsText lays flags out in two columns. A flag that is too wide for the first column gets its own line, so that it
// does not narrow the descriptions of the others.
func flagsText(flags []flagHelp, width int) string {
	var b strings.Builder
	for _, f := range flags {
		head := "  " + f.syntax
		if strings.HasPrefix(f.syntax, "--") {
			head = "    " + head
		}
		if len(head)+2 > flagColumn {
			fmt.Fprintln(&b, head)
			head = ""
		}
		fmt.Fprintln(&b, wrapAt(fmt.Sprintf("%-*s%s", flagColumn, head, f.description), flagColumn, width))
	}
	return b.String()
}

// reflow rewraps the paragraphs of text. Each indented line is a list item and starts a new line.
func reflow(text string, width int) string {
	var b strings.Builder
	for i, paragraph := range strings.Split(strings.TrimSpace(text), "\n\n") {
		if i > 0 {
			b.WriteString("\n")
		}
		line := ""
		for next := range strings.SplitSeq(paragraph, "\n") {
			if strings.HasPrefix(next, "  ") || line == "" {
				if line != "" {
					fmt.Fprintln(&b, wrapHanging(line, width))
				}
				line = next
				continue
			}
			line += " " + next
		}
		fmt.Fprintln(&b, wrapHanging(line, width))
	}
	return b.String()
}

// listItemPrefix matches the term of a list item and the spaces before its description.
var listItemPrefix = regexp.MustCompile(`^ +\S+(?: \S+)*  +`)

// wrapHanging wraps a line with a hanging indent at the start of its description.
func wrapHanging(line string, width int) string {
	return wrapAt(line, len(listItemPrefix.FindString(line)), width)
}

// wrapAt wraps a line at the given width. It keeps the first `indent` bytes as they are, and indents continuation lines
// by the same amount.
func wrapAt(line string, indent, width int) string {
	var b strings.Builder
	b.WriteString(line[:indent])
	at := indent
	for i, word := range strings.Fields(line[indent:]) {
		switch {
		case i == 0:
		case at+1+len(word) > width:
			b.WriteString("\n" + strings.Repeat(" ", indent))
			at = indent
		default:
			b.WriteString(" ")
			at++
		}
		b.WriteString(word)
		at += len(word)
	}
	return b.String()
}
