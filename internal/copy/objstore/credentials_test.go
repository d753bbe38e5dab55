package objstore

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/s3server"
)

// The instance metadata service is disabled, and the container role is served on loopback.
func TestProfileNeverFallsBackToAnotherIdentity(t *testing.T) {
	role := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"AccessKeyId":"container","SecretAccessKey":"s","Expiration":"2999-01-01T00:00:00Z"}`)
	}))
	defer role.Close()
	const keys = "aws_access_key_id = profile\naws_secret_access_key = s\n"
	const process = `credential_process = echo {"Version":1,"AccessKeyId":"process","SecretAccessKey":"s"}` + "\n"
	for name, c := range map[string]struct{ profile, config, credentials, envKey, wantKey, wantErr string }{
		"no profile":           {wantKey: "container"},
		"only a region":        {profile: "p", config: "[profile p]\nregion = eu-west-1\ns3 =\n  addressing_style = path", wantKey: "container"},
		"keys":                 {profile: "p", credentials: "[p]\n" + keys, wantKey: "profile"},
		"keys in config":       {profile: "p", config: "[profile p]\n" + keys, wantKey: "profile"},
		"unknown":              {profile: "p", credentials: "[default]\n" + keys, wantErr: `"p" is in neither`},
		"SSO":                  {profile: "p", config: "[profile p]\nsso_session = corp", wantErr: "sso_session"},
		"default SSO":          {config: "[default]\nsso_account_id = 1", wantErr: "sso_account_id"},
		"role":                 {profile: "p", config: "[profile p]\nrole_arn = arn\nsource_profile = p", credentials: "[p]\n" + keys, wantErr: "role_arn"},
		"process":              {profile: "p", config: "[profile p]\n" + process, wantKey: "process"},
		"process and keys":     {profile: "p", credentials: "[p]\n" + keys + process, wantKey: "process"},
		"process for SSO":      {profile: "p", config: "[profile p]\nsso_region = eu-west-1\n" + process, wantKey: "process"},
		"failing process":      {profile: "p", credentials: "[p]\ncredential_process = false now", wantErr: "exit status 1"},
		"half a key":           {profile: "p", credentials: "[p]\naws_access_key_id = profile", wantErr: "aws_secret_access_key must both be set"},
		"half a key in an env": {envKey: "env", wantErr: "AWS_SECRET_ACCESS_KEY"},
	} {
		t.Run(name, func(t *testing.T) {
			used := make(chan string, 1)
			s3server.StartMock(t).Fail(func(r *http.Request) *s3server.Fault {
				used <- r.Header.Get("Authorization")
				return nil
			})
			t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", role.URL)
			t.Setenv("AWS_ACCESS_KEY_ID", c.envKey)
			t.Setenv("AWS_SECRET_ACCESS_KEY", "")
			t.Setenv("AWS_PROFILE", c.profile)
			testkit.Must(t, os.WriteFile(os.Getenv("AWS_CONFIG_FILE"), []byte(c.config), 0o600))
			testkit.Must(t, os.WriteFile(os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), []byte(c.credentials), 0o600))
			store, err := Open("s3://"+s3server.Bucket, S3Options{})
			if c.wantErr != "" {
				if err == nil || !strings.Contains(err.Error(), c.wantErr) {
					t.Errorf("got %v, want %q", err, c.wantErr)
				}
				return
			}
			testkit.Must(t, err)
			defer store.Close()
			testkit.Must(t, store.Put(t.Context(), "a/b", nil))
			if got := <-used; !strings.Contains(got, "Credential="+c.wantKey+"/") {
				t.Errorf("signed with %q", got)
			}
		})
	}
}

func TestUnusableHomeMattersOnlyIfAProfileIsSelected(t *testing.T) {
	t.Setenv("HOME", os.DevNull)
	for variable, value := range map[string]string{
		"": "", "AWS_PROFILE": "default", "AWS_CONFIG_FILE": os.DevNull + "/config", "AWS_SHARED_CREDENTIALS_FILE": os.DevNull + "/credentials",
	} {
		// The provider is not queried.
		env := map[string]string{"AWS_EC2_METADATA_DISABLED": "true", "AWS_CONTAINER_CREDENTIALS_FULL_URI": "http://127.0.0.1", variable: value}
		provider, _, err := selectProvider(func(name string) string { return env[name] })
		if _, role := provider.(*credentials.IAM); role != (variable == "") || role != (err == nil) {
			t.Errorf("with %q set: got %T, %v", variable, provider, err)
		}
	}
}
