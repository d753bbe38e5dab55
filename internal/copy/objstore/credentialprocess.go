package objstore

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// processProvider runs a profile's credential_process. The library's provider would ignore the process if the profile
// also has keys, which can be another identity, and fail if the profile has SSO settings for the process to read.
type processProvider struct {
	credentials.Expiry

	command []string // not empty
}

// Retrieve implements credentials.Provider.
func (p *processProvider) Retrieve() (credentials.Value, error) {
	return p.RetrieveWithCredContext(nil)
}

// RetrieveWithCredContext implements credentials.Provider.
func (p *processProvider) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	ctx := context.Background()
	if cc != nil {
		ctx = cmp.Or(cc.Context, ctx)
	}
	output, err := exec.CommandContext(ctx, p.command[0], p.command[1:]...).Output() //nolint:gosec // the user configured the command
	if err != nil {
		return credentials.Value{}, fmt.Errorf("run credential_process: %w", err)
	}
	var keys struct {
		AccessKeyID, SecretAccessKey, SessionToken string
		Expiration                                 time.Time
	}
	if err := json.Unmarshal(output, &keys); err != nil {
		return credentials.Value{}, fmt.Errorf("parse the output of credential_process: %w", err)
	}
	p.SetExpiration(keys.Expiration, credentials.DefaultExpiryWindow)
	return credentials.Value{
		AccessKeyID: keys.AccessKeyID, SecretAccessKey: keys.SecretAccessKey, SessionToken: keys.SessionToken,
		Expiration: keys.Expiration, SignerType: credentials.SignatureV4,
	}, nil
}
