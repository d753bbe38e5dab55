package manual

import (
	"context"
	"path/filepath"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/client/tokens"
	"felix.dev/felix/felixtest"
	"felix.dev/felix/internal/testkit"
)

func TestMintAndSignOut(t *testing.T) {
	keyFile, publicFile := filepath.Join(t.TempDir(), "key.pem"), filepath.Join(t.TempDir(), "keys.jwks")
	key, err := auth.GenerateKey(nil)
	testkit.Must(t, err)
	set, err := auth.NewKeySet(key.Public())
	testkit.Must(t, err)
	testkit.Must(t, auth.SaveKey(vfs.OS, keyFile, key))
	testkit.Must(t, auth.WriteJWKS(vfs.OS, publicFile, set))
	adminURL := felixtest.Start(t, func(cfg *broker.Config) { cfg.Auth.Keys["dev"] = publicFile }).Admin().BaseURL
	ctx, user, sessionID, customer := t.Context(), "ann", "cookie", "acme"

	issuer, err := tokens.NewIssuer(tokens.Config{KeyFile: keyFile, Tenant: "dev", Admin: []string{adminURL}})
	testkit.Must(t, err)
	token, err := issuer.Mint(tokens.Options{
		Subject: user,
		Session: sessionID,
		Read:    []tokens.Grant{{Name: "vehicles", KeyPrefix: customer + "/"}},
	})
	testkit.Must(t, err)
	use := func(ctx context.Context) error {
		_, err := (&admin.Client{BaseURL: adminURL, Token: token}).Streams(ctx, "dev", "")
		return err
	}
	testkit.Must(t, use(ctx))
	result, err := issuer.SignOut(ctx, user, sessionID)
	if err != nil || len(result.Unconfirmed) > 0 {
		t.Fatalf("SignOut: got %+v, %v, want a confirmation", result, err)
	}
	if err := use(ctx); err == nil {
		t.Error("a request after the sign-out: got no error")
	}
}
