package main

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
)

// checkPush starts and cancels an upload, so that a wrong name or a missing login fails before minutes of compilation.
func checkPush(tag name.Tag) error {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSHandshakeTimeout: time.Minute, ResponseHeaderTimeout: time.Minute}
	if err := remote.CheckPushPermission(tag, authn.DefaultKeychain, transport); err != nil {
		return fmt.Errorf("cannot push %s; check the name, and log in to %s: %w", tag, tag.RegistryStr(), err)
	}
	return nil
}

// push uploads an index with an image of each directory, and returns its digest.
func push(ctx context.Context, tag name.Tag, dirs []string, program string) (v1.Hash, error) {
	var index v1.ImageIndex = empty.Index
	for _, dir := range dirs {
		image, platform, err := pack(dir, program)
		if err != nil {
			return v1.Hash{}, err
		}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{Platform: platform}})
	}
	if err := remote.WriteIndex(tag, index, remote.WithContext(ctx), remote.WithAuthFromKeychain(authn.DefaultKeychain)); err != nil {
		return v1.Hash{}, fmt.Errorf("push %s: %w", tag, err)
	}
	return index.Digest()
}

// repositoryAsGiven returns the name without its tag. tag.Context would rewrite docker.io, which admission policies match.
func repositoryAsGiven(tag name.Tag) string {
	return strings.TrimSuffix(tag.String(), ":"+tag.TagStr())
}
