package kubectl

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"felix.dev/felix/internal/cli/kubectl/kube"
)

const completionTimeout = 3 * time.Second

type nameLister func(context.Context, *kube.API) ([]string, error)

func (*app) brokerNames(ctx context.Context, api *kube.API) (names []string, err error) {
	all, err := api.Brokers(ctx)
	for i := range all {
		names = append(names, all[i].Name)
	}
	return names, err
}

func (*app) streamNames(ctx context.Context, api *kube.API) (names []string, err error) {
	all, err := api.Streams(ctx, "")
	for i := range all {
		names = append(names, all[i].Name)
	}
	return names, err
}

func (*app) cacheNames(ctx context.Context, api *kube.API) (names []string, err error) {
	all, err := api.Caches(ctx, "")
	for i := range all {
		names = append(names, all[i].Name)
	}
	return names, err
}

// podNames returns the broker pod names from the status of each FelixBroker, so it needs no permission to list pods.
func (*app) podNames(ctx context.Context, api *kube.API) (names []string, err error) {
	all, err := api.Brokers(ctx)
	for i := range all {
		for _, b := range all[i].Status.Brokers {
			names = append(names, b.Name)
		}
	}
	return names, err
}

// nameCompleter returns a shell completion function that offers the lister's names. If the first parameter is true,
// only the command's first argument is completed.
func (a *app) nameCompleter(find nameLister, first bool) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if first && len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
		defer cancel()
		api, err := a.connect()
		if err != nil {
			return nil, cobra.ShellCompDirectiveError
		}
		names, err := find(ctx, api)
		if err != nil {
			return nil, cobra.ShellCompDirectiveError
		}
		return names, cobra.ShellCompDirectiveNoFileComp
	}
}

func (a *app) registerBrokerCompletion(cmd *cobra.Command) {
	cmd.ValidArgsFunction = a.nameCompleter(a.brokerNames, true)
}

func (a *app) registerStreamCompletion(cmd *cobra.Command) {
	cmd.ValidArgsFunction = a.nameCompleter(a.streamNames, true)
}

func (a *app) registerPodCompletion(cmd *cobra.Command) {
	cmd.ValidArgsFunction = a.nameCompleter(a.podNames, true)
}

// registerFlagCompletion registers completion for a flag. It panics if the flag does not exist.
func (a *app) registerFlagCompletion(cmd *cobra.Command, flag string, find nameLister) {
	if err := cmd.RegisterFlagCompletionFunc(flag, a.nameCompleter(find, false)); err != nil {
		panic(err)
	}
}
