package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/cmd/felix/internal/settings"
)

func (a *app) tokenMint() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "mint",
		Short: "Issue a signed token",
		Long: `Issue a signed token and print it. Grant permissions with --publish, --read, --subscribe and --manage, which take
stream patterns (NAME or NAMESPACE/NAME, with * as a wildcard), or with --perm. Without these flags, the token grants
publish, subscribe and manage on all of the tenant's streams, and read, write and manage on all of its caches.

Use --read for dashboards and browsers. A token with --subscribe can also take and acknowledge the records of the
stream's consumer groups.

--publish-key and --publish-key-prefix restrict --publish to records with the given keys.

The default key belongs to the development broker or cluster that --context selects, or else to those started in the
current directory. If you pass --key, you must also pass --tenant, because a key file does not identify its tenant.`,
		Example: `  felix token mint --subject alice
  felix token mint --key shop.pem --tenant shop --subject till-1 --publish orders --subscribe 'prices/*'
  felix token mint --subject dashboard --read '*' --expires 10m
  felix token mint --subject ann --publish chat --publish-key ann
  felix token mint --perm 'group.consume:group:dev/default/orders/billing'`,
		Args: checkArgs(cobra.NoArgs),
	}
	f := cmd.Flags()
	key := f.String("key", devKeyPath, "file with the private key")
	context := f.String("context", "", "context file of a development broker or cluster, whose key to use (env "+settings.EnvContext+")")
	tenant := f.String("tenant", devTenant, "tenant that the token is for")
	subject := f.String("subject", "cli", "subject of the token, shown in 'felix subs' and in broker logs")
	expires := f.Duration("expires", 24*time.Hour, "lifetime of the token")
	publish := f.StringArray("publish", nil, "allow publishing to streams that match this pattern; may be repeated")
	keys := f.StringArray("publish-key", nil, "restrict --publish to records with this key; may be repeated")
	prefixes := f.StringArray("publish-key-prefix", nil, "restrict --publish to records whose key has this prefix; may be repeated")
	read := f.StringArray("read", nil, "allow reading and subscribing to streams that match this pattern, without consumer groups; may be repeated")
	subscribe := f.StringArray("subscribe", nil, "like --read, but also allow consuming in groups; may be repeated")
	manage := f.StringArray("manage", nil, "allow creating, updating, deleting and inspecting streams that match this pattern; may be repeated")
	perms := f.StringArray("perm", nil, "grant a permission, as ACTION:RESOURCE; may be repeated")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if given := cmd.Flags().Changed; given("key") && !given("tenant") {
			return usagef("--key requires --tenant: the default tenant %q applies only to the development key", devTenant)
		}
		if *expires <= 0 {
			return usagef("--expires %s: must be positive", *expires)
		}
		all, wholeStreams := *perms, *publish
		if f.Changed("publish-key") || f.Changed("publish-key-prefix") {
			if len(*publish) == 0 || slices.Contains(*keys, "") || slices.Contains(*prefixes, "") {
				return usagef("--publish-key and --publish-key-prefix require --publish, and cannot be empty")
			}
			for _, s := range *publish {
				if strings.Count(s, "/") > 1 {
					return usagef("--publish %q: must be NAME or NAMESPACE/NAME", s)
				}
				all = append(all, keyPermissions(*tenant, s, *keys, *prefixes)...)
			}
			wholeStreams = nil
		}
		for _, granted := range []struct {
			action  auth.Action
			streams []string
		}{{auth.StreamPublish, wholeStreams}, {auth.StreamRead, *read}, {auth.StreamSubscribe, *subscribe}, {auth.StreamManage, *manage}} {
			for _, s := range granted.streams {
				all = append(all, streamPermission(granted.action, *tenant, s))
			}
		}
		if len(all) == 0 {
			for _, action := range []auth.Action{auth.StreamPublish, auth.StreamSubscribe, auth.StreamManage} {
				all = append(all, streamPermission(action, *tenant, "*/*"))
			}
			for _, action := range []auth.Action{auth.CacheRead, auth.CacheWrite, auth.CacheManage} {
				all = append(all, string(action)+":cache:"+*tenant+"/*/*")
			}
		}
		for _, p := range all {
			if err := auth.CheckPermission(p); err != nil {
				return &usageError{err}
			}
		}
		if !f.Changed("key") {
			*key = devKeyPathFor(cmp.Or(*context, strings.TrimSpace(a.env.Sources.Getenv(settings.EnvContext))))
		}
		signing, err := auth.LoadKey(vfs.OS, *key)
		if err != nil {
			return fmt.Errorf("signing key: %w", err)
		}
		now := time.Now()
		token, err := auth.Mint(signing, auth.Claims{Subject: *subject, Tenant: *tenant, Permissions: all, IssuedAt: now, Expires: now.Add(*expires)})
		if err != nil {
			return err
		}
		_, err = fmt.Fprintln(a.env.Stdout, token)
		return err
	}
	return cmd
}

// streamPermission returns the permission for an action on the streams that match pattern. A pattern without a
// namespace uses the default namespace.
func streamPermission(action auth.Action, tenant, pattern string) string {
	namespace, name, found := strings.Cut(pattern, "/")
	if !found {
		namespace, name = catalog.DefaultNamespace, pattern
	}
	return string(action) + ":" + auth.StreamResource(tenant, namespace, name)
}

// keyPermissions returns the permissions to publish keys and key prefixes to the streams that match pattern.
func keyPermissions(tenant, pattern string, keys, prefixes []string) (all []string) {
	head := strings.Replace(streamPermission(auth.StreamPublish, tenant, pattern), ":stream:", ":"+auth.KeyResourcePrefix, 1) + "/"
	for _, key := range keys {
		all = append(all, head+auth.EscapeKey(key))
	}
	for _, prefix := range prefixes {
		all = append(all, head+auth.EscapeKey(prefix)+"*")
	}
	return all
}
