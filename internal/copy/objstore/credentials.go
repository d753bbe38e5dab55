package objstore

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"
)

const (
	credentialTimeout    = 10 * time.Second
	noCredentialsMessage = "no S3 credentials found: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or configure a profile or role" //nolint:gosec // an error message
)

// findCredentials returns the credentials of the first configured source. If that source fails, it returns the error
// instead of falling back, because the next source could be a different identity.
func findCredentials() (*credentials.Credentials, error) {
	provider, source, err := selectProvider(os.Getenv)
	if err != nil {
		return nil, err
	}
	creds := credentials.New(provider)
	v, err := creds.GetWithContext(nil)
	if err == nil && (v.AccessKeyID == "" || v.SecretAccessKey == "") {
		err = errors.New("the key pair is incomplete")
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", source, err)
	}
	return creds, nil
}

// selectProvider returns the credential provider to use, without querying it, and a prefix for the provider's errors.
func selectProvider(getenv func(string) string) (_ credentials.Provider, source string, _ error) {
	if cmp.Or(getenv("AWS_ACCESS_KEY_ID"), getenv("AWS_ACCESS_KEY"), getenv("AWS_SECRET_ACCESS_KEY"), getenv("AWS_SECRET_KEY")) != "" {
		return &credentials.EnvAWS{}, "read AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY", nil
	}
	name, webIdentity := getenv("AWS_PROFILE"), getenv("AWS_WEB_IDENTITY_TOKEN_FILE")
	switch provider, err := profileProvider(getenv); {
	case provider != nil:
		return provider, fmt.Sprintf("get the credentials of AWS profile %q", cmp.Or(name, "default")), nil
	// Ignore an error in the default profile if a web identity is configured, because AWS tools prefer the web
	// identity.
	case err != nil && (name != "" || webIdentity == ""):
		return nil, "", err
	}
	// Check AWS_EC2_METADATA_DISABLED here, because the library's IAM provider ignores it.
	workload := cmp.Or(webIdentity, getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"), getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI"))
	if workload == "" && strings.EqualFold(getenv("AWS_EC2_METADATA_DISABLED"), "true") {
		return nil, "", errors.New(noCredentialsMessage)
	}
	return &credentials.IAM{Client: &http.Client{Timeout: credentialTimeout}}, noCredentialsMessage, nil
}

// profileProvider returns the provider of the selected profile, or nil if the profile specifies no identity.
func profileProvider(getenv func(string) string) (provider credentials.Provider, _ error) {
	home, _ := os.UserHomeDir() // without a home directory, only explicit paths apply
	path := func(variable, name string) string {
		if getenv(variable) != "" || home == "" {
			return getenv(variable)
		}
		return filepath.Join(home, ".aws", name)
	}
	name := cmp.Or(getenv("AWS_PROFILE"), "default")
	keys, config := path("AWS_SHARED_CREDENTIALS_FILE", "credentials"), path("AWS_CONFIG_FILE", "config")
	candidates := []*credentials.FileAWSCredentials{{Filename: keys, Profile: name}, {Filename: config, Profile: "profile " + name}}
	exists := name == "default"
	if exists {
		candidates = append(candidates, &credentials.FileAWSCredentials{Filename: config, Profile: name})
	}
	for _, candidate := range candidates {
		file, err := ini.LoadSources(ini.LoadOptions{SkipUnrecognizableLines: true}, candidate.Filename)
		// A container's home directory is often unreadable. That is an error only if the user selected the profile or
		// file.
		selected := getenv("AWS_PROFILE") != "" || candidate.Filename == getenv("AWS_SHARED_CREDENTIALS_FILE") || candidate.Filename == getenv("AWS_CONFIG_FILE")
		if errors.Is(err, fs.ErrNotExist) || !selected && (errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.ENOTDIR)) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("read AWS profile %q: %w", name, err)
		}
		exists = exists || file.HasSection(candidate.Profile)
		has := file.Section(candidate.Profile).HasKey
		for _, setting := range []string{"role_arn", "sso_session", "sso_account_id", "login_session"} {
			// An SSO profile is usable only if a credential helper has stored keys for it. role_arn is never supported.
			if has(setting) && (provider == nil || setting == "role_arn") {
				return nil, fmt.Errorf("AWS profile %q uses %s, which felix does not support; "+
					`export its credentials with: eval "$(aws configure export-credentials --format env)"`, name, setting)
			}
		}
		if provider == nil && (has("aws_access_key_id") || has("credential_process")) {
			provider = candidate
			if command := strings.Fields(file.Section(candidate.Profile).Key("credential_process").String()); len(command) > 0 {
				provider = &processProvider{command: command}
			}
		}
	}
	if !exists {
		return nil, fmt.Errorf("AWS_PROFILE %q is in neither %s nor %s", name, keys, config)
	}
	return provider, nil
}
