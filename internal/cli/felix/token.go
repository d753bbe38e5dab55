package felix

import "github.com/spf13/cobra"

func (a *app) tokenCommand() *cobra.Command {
	cmd := newParentCommand("token", "Create signing keys, and issue, inspect and revoke tokens",
		`Create signing keys, and issue, inspect and revoke tokens. The commands mint, keygen, jwks and show contact no broker.

A token is a JWT with permissions and an expiry time, signed with a tenant's private key. Brokers verify it with the
tenant's public keys (felix serve --keys TENANT=FILE).`,
		`  felix token keygen --out shop.pem --jwks shop.jwks   # private and public key
  felix serve --keys shop=shop.jwks
  felix token mint --key shop.pem --tenant shop --subject till-1 --publish 'orders' --expires 24h
  felix token show "$TOKEN"
  felix token revoke --subject till-1`)
	cmd.AddCommand(a.tokenMint(), a.tokenKeygen(), a.tokenJWKS(), a.tokenShow(), a.tokenRevoke(), a.tokenRevocations(), a.tokenLift(), a.tokenSignOut(), a.tokenSignOuts())
	return cmd
}
