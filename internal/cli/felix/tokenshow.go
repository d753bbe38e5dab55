package felix

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/spf13/cobra"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/internal/text/term"
	"felix.dev/felix/internal/text/usertext"
)

// shownToken is a token as `felix token show` prints it.
type shownToken struct {
	KeyID       string    `json:"key_id,omitempty"`
	Algorithm   string    `json:"algorithm"`
	Issuer      string    `json:"issuer"`
	Subject     string    `json:"subject"`
	Tenant      string    `json:"tenant"`
	Audience    []string  `json:"audience"`
	IssuedAt    time.Time `json:"issued_at,omitzero"`
	Expires     time.Time `json:"expires,omitzero"`
	Permissions []string  `json:"permissions"`
	ID          string    `json:"id,omitempty"`
	Session     string    `json:"session,omitempty"`
	// Signature is "not checked", "good" or the verification error.
	Signature string `json:"signature"`
}

type tokenClaims struct {
	jwt.RegisteredClaims

	Tenant      string   `json:"tid"`
	Permissions []string `json:"perms"`
	Session     any      `json:"sid"`
}

func (a *app) tokenShow() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "show [TOKEN]",
		Short: "Show a token's claims",
		Long: `Show a token's claims. TOKEN is the token itself, @FILE, or - for standard input. It defaults to the token in the
connection settings (see 'felix context').

The signature is verified only with --jwks. The command then fails if a broker with those keys would reject the token.
It does not check revocations: compare the issue time (iat) with 'felix token revocations'.`,
		Example: "  felix token show\n  felix token show @token\n  felix token show \"$TOKEN\" --jwks shop.jwks",
		Args:    checkArgs(cobra.MaximumNArgs(1)),
	}
	a.connFlags.Register(cmd.Flags())
	jwks := cmd.Flags().String("jwks", "", "verify the token with the public keys in this file")
	output := outputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		token, err := a.tokenToShow(args)
		if err != nil {
			return err
		}
		shown, err := parseTokenUnverified(token)
		if err != nil {
			return err
		}
		var refused error
		if *jwks != "" {
			if refused = checkToken(cmd, shown.Tenant, token, *jwks); refused != nil {
				shown.Signature = oneLine(refused)
			} else {
				shown.Signature = "good"
			}
		}
		if err := printAs(a.env.Stdout, output.value, shown, func() *term.Table { return tokenTable(shown) }); err != nil {
			return err
		}
		return refused
	}
	return cmd
}

func (a *app) tokenToShow(args []string) (string, error) {
	switch {
	case len(args) == 0:
		s, err := a.resolveSettings()
		if err != nil {
			return "", err
		}
		if s.Token.Value == "" {
			return "", usagef("no token is configured; pass a token, or - to read it from standard input")
		}
		return s.Token.Value, nil
	case args[0] == "-":
		text, err := io.ReadAll(io.LimitReader(a.env.Stdin, auth.MaxTokenBytes))
		if err == nil {
			text, err = usertext.Decode(text)
		}
		return strings.TrimSpace(string(text)), err
	}
	if name, ok := strings.CutPrefix(args[0], "@"); ok {
		token, err := usertext.ReadValue(name)
		if err != nil {
			return "", fmt.Errorf("token: %w", err)
		}
		return token, nil
	}
	return strings.TrimSpace(args[0]), nil
}

func parseTokenUnverified(token string) (shownToken, error) {
	var claims tokenClaims
	parsed, _, err := jwt.NewParser().ParseUnverified(token, &claims)
	if err != nil {
		return shownToken{}, fmt.Errorf("invalid token: %w", err)
	}
	s := shownToken{
		Issuer: claims.Issuer, Subject: claims.Subject, Tenant: claims.Tenant, Audience: claims.Audience,
		Permissions: claims.Permissions, Algorithm: parsed.Method.Alg(), Signature: "not checked", ID: claims.ID,
	}
	s.Session, _ = claims.Session.(string)
	// A key ID that is not a string is treated as absent.
	s.KeyID, _ = parsed.Header["kid"].(string)
	if claims.IssuedAt != nil {
		s.IssuedAt = claims.IssuedAt.Time
	}
	if claims.ExpiresAt != nil {
		s.Expires = claims.ExpiresAt.Time
	}
	return s, nil
}

// checkToken verifies a token with the verifier that brokers use.
func checkToken(cmd *cobra.Command, tenant, token, file string) error {
	text, err := usertext.ReadFile(file)
	if err != nil {
		return fmt.Errorf("public keys: %w", err)
	}
	set, err := auth.ParseJWKS(text)
	if err != nil {
		return fmt.Errorf("public keys in %s: %w", file, err)
	}
	verifier, err := auth.NewVerifier(auth.Config{Keys: auth.StaticKeys{tenant: set}})
	if err != nil {
		return err
	}
	_, err = verifier.Verify(cmd.Context(), tenant, token)
	return err
}

func tokenTable(s shownToken) *term.Table {
	t := term.NewTable("SUBJECT", s.Subject)
	t.Row("tenant", s.Tenant)
	t.Row("issuer", s.Issuer)
	t.Row("audience", strings.Join(s.Audience, ", "))
	t.Row("key", fmt.Sprintf("%s %s", s.Algorithm, s.KeyID))
	if s.ID != "" {
		t.Row("id", s.ID)
	}
	if s.Session != "" {
		t.Row("session", s.Session)
	}
	t.Row("issued", formatTimestamp(s.IssuedAt))
	t.Row("expires", formatTimestamp(s.Expires))
	for i, p := range s.Permissions {
		name := ""
		if i == 0 {
			name = "permissions"
		}
		t.Row(name, p)
	}
	t.Row("signature", s.Signature)
	return t
}

func formatTimestamp(at time.Time) string {
	if at.IsZero() {
		return "-"
	}
	d := time.Until(at).Truncate(time.Second)
	if d < 0 {
		return fmt.Sprintf("%s (%s ago)", at.UTC().Format(time.RFC3339), term.Duration(-d))
	}
	return fmt.Sprintf("%s (in %s)", at.UTC().Format(time.RFC3339), term.Duration(d))
}
