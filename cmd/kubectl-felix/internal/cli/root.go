package cli

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/klog/v2"

	"felix.dev/felix/cmd/kubectl-felix/internal/kube"
)

// app is what the verbs of one command line share.
type app struct {
	env   Env
	flags *genericclioptions.ConfigFlags
	// account is the ServiceAccount that speaks to brokers; empty: the verb's own choice.
	account string
	// every is how often something is looked at again that somebody waits for.
	every time.Duration
}

const pollEvery = time.Second

func newRoot(env Env) *cobra.Command {
	// client-go has an opinion about what it meets; the verbs tell what matters.
	klog.LogToStderr(false)
	klog.SetOutput(discard{})
	a := &app{env: env, flags: genericclioptions.NewConfigFlags(true), every: pollEvery}
	root := &cobra.Command{
		Use: "kubectl-felix", Version: env.Version,
		Annotations: map[string]string{cobra.CommandDisplayNameAnnotation: "kubectl felix"},
		Short:       "Look after Felix's brokers and streams",
		Long: `Look after Felix's brokers and streams. NAME is a FelixBroker of the namespace, and may be left out where there is one.

Each verb needs only the permissions that it uses, and names one that is missing; docs/reference/kubectl.md has them in a table.
Brokers are asked through the API server (port-forward), as the ServiceAccount of --account, or without it with the
operator's certificate, for which one has to be allowed to read the Secret that it is in.`,
		Example: `  kubectl felix status
  kubectl felix top
  kubectl felix sub orders --from earliest
  kubectl felix restart`,
		SilenceErrors: true, SilenceUsage: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return usagef("there is no verb %q", args[0])
			}
			return cmd.Help()
		},
		Args: cobra.ArbitraryArgs,
	}
	root.SetIn(env.Stdin)
	root.SetOut(env.Stdout)
	root.SetErr(env.Stderr)
	root.SetVersionTemplate("kubectl felix {{.Version}}\n")
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return &usageError{err} })
	a.flags.AddFlags(root.PersistentFlags())
	root.PersistentFlags().StringVar(&a.account, "account", env.Getenv("FELIX_ACCOUNT"),
		"speak to brokers as this ServiceAccount of the namespace (env FELIX_ACCOUNT)")
	root.AddGroup(
		&cobra.Group{ID: "look", Title: "Looking:"}, &cobra.Group{ID: "records", Title: "Records:"},
		&cobra.Group{ID: "change", Title: "Changing:"}, &cobra.Group{ID: "trouble", Title: "In trouble:"},
	)
	in := func(id string, commands ...*cobra.Command) {
		for _, c := range commands {
			c.GroupID = id
			root.AddCommand(c)
		}
	}
	in("look", a.statusCommand(), a.streamsCommand(), a.topCommand(), a.logsCommand())
	in("records", a.pubCommand(), a.subCommand())
	in("change", a.restartCommand(), a.drainCommand(), a.transferCommand(), a.pauseCommand(), a.resumeCommand(), a.hibernateCommand(), a.wakeCommand())
	in("trouble", a.recoverCommand(), a.reportCommand())
	addCompletion(root)
	return root
}

type discard struct{}

func (discard) Write(b []byte) (int, error) { return len(b), nil }

// connect makes a client of the API server that the kubeconfig flags point to.
func (a *app) connect() (*kube.API, error) {
	config, err := a.flags.ToRESTConfig()
	if err != nil {
		return nil, fmt.Errorf("kubeconfig: %w", err)
	}
	namespace, _, err := a.flags.ToRawKubeConfigLoader().Namespace()
	if err != nil {
		return nil, fmt.Errorf("kubeconfig: %w", err)
	}
	return kube.Connect(config, namespace, a.env.Version)
}

// arguments makes a wrong number of arguments a usage error that says what is wanted.
func arguments(least, most int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if n := len(args); n < least || most >= 0 && n > most {
			_, want, _ := strings.Cut(cmd.Use, " ")
			if want == "" {
				want = "no arguments"
			}
			return usagef("got %d arguments, want %s", n, want)
		}
		return nil
	}
}

// outputFlag adds -o.
func outputFlag(cmd *cobra.Command, allowed ...string) *string {
	o := cmd.Flags().StringP("output", "o", "", "another form: "+strings.Join(allowed, ", "))
	check := func(*cobra.Command, []string) error {
		if *o != "" && !slices.Contains(allowed, *o) {
			return usagef("-o %q: want one of %s", *o, strings.Join(allowed, ", "))
		}
		return nil
	}
	cmd.PreRunE = check
	return o
}
