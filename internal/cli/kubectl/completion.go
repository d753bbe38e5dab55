package kubectl

import (
	"fmt"

	"github.com/spf13/cobra"
)

// addCompletion adds the commands that generate shell completion scripts and kubectl's plugin completion script.
func addCompletion(root *cobra.Command) {
	root.InitDefaultCompletionCmd("completion")
	for _, c := range root.Commands() {
		if c.Name() != "completion" {
			continue
		}
		c.Short = "Generate a shell completion script"
		c.AddCommand(&cobra.Command{
			Use: "kubectl", Short: "Generate the completion script for 'kubectl felix'",
			Long: `Generate the script that kubectl uses to complete 'kubectl felix' commands. Install it in your PATH
as kubectl_complete-felix. Shell completion for kubectl itself must already be enabled.`,
			Example: "  kubectl felix completion kubectl > ~/.local/bin/kubectl_complete-felix && chmod +x ~/.local/bin/kubectl_complete-felix",
			Args:    argCount(0, 0),
			RunE: func(cmd *cobra.Command, _ []string) error {
				_, err := fmt.Fprint(cmd.OutOrStdout(), "#!/bin/sh\nexec kubectl felix __complete \"$@\"\n")
				return err
			},
		})
	}
}
