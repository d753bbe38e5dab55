package felix

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/vfs"
)

func (a *app) tokenKeygen() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "keygen",
		Short: "Generate a signing key",
		Long: `Generate an Ed25519 signing key and print its key ID. The private key file is readable only by its owner and is
never overwritten. Use --jwks to also write the public key for brokers.`,
		Example: "  felix token keygen --out shop.pem --jwks shop.jwks",
		Args:    checkArgs(cobra.NoArgs),
	}
	out := cmd.Flags().String("out", "", "output file for the private key (required)")
	jwks := cmd.Flags().String("jwks", "", "output file for the public key, as a JWK set")
	cmd.RunE = func(*cobra.Command, []string) error {
		if *out == "" {
			return usagef("--out is required")
		}
		key, err := auth.GenerateKey(nil)
		if err != nil {
			return err
		}
		if err := auth.SaveKey(vfs.OS, *out, key); err != nil {
			return fmt.Errorf("private key: %w", err)
		}
		if *jwks != "" {
			set, err := auth.NewKeySet(key.Public())
			if err != nil {
				return err
			}
			if err := auth.WriteJWKS(vfs.OS, *jwks, set); err != nil {
				return fmt.Errorf("public key: %w", err)
			}
		}
		_, err = fmt.Fprintln(a.env.Stdout, key.ID)
		return err
	}
	return cmd
}

func (a *app) tokenJWKS() *cobra.Command {
	return &cobra.Command{
		Use:   "jwks KEY...",
		Short: "Print the public JWK set for private keys",
		Long: `Print the public keys for the given private key files as one JWK set.

To rotate a key, configure brokers with a set that contains both keys and sign new tokens with the new key. Remove the
old key after its tokens have expired.`,
		Example: "  felix token jwks old.pem new.pem > shop.jwks",
		Args:    checkArgs(cobra.MinimumNArgs(1)),
		RunE: func(_ *cobra.Command, files []string) error {
			keys := make([]auth.Key, 0, len(files))
			for _, file := range files {
				key, err := auth.LoadKey(vfs.OS, file)
				if err != nil {
					return fmt.Errorf("private key: %w", err)
				}
				keys = append(keys, key.Public())
			}
			set, err := auth.NewKeySet(keys...)
			if err != nil {
				return err
			}
			text, err := set.JWKS()
			if err != nil {
				return err
			}
			_, err = fmt.Fprintln(a.env.Stdout, strings.TrimSpace(string(text)))
			return err
		},
	}
}
