package nodezone

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/golang-jwt/jwt/v5"
)

// TokenFile is the path of a pod's ServiceAccount token.
const TokenFile = "/var/run/secrets/kubernetes.io/serviceaccount/token" //nolint:gosec // a path, not a credential

const (
	tableName = "node-zones.json"
	// BrokerWait limits the wait for the node to appear in the zone table. It exceeds the 60 to 90 seconds that the
	// kubelet takes by default to update a ConfigMap volume.
	BrokerWait = 100 * time.Second
	// RelayWait is short, because a relay is often added under load, and its zone affects only cost.
	RelayWait    = 2 * time.Second
	pollInterval = 250 * time.Millisecond
)

// Lookup returns the zone of the pod's node, or "" if dir has no table or the node has no zone. If the table lacks the
// node, Lookup waits up to maxWait for the operator to add it, and then returns an error.
func Lookup(ctx context.Context, dir, tokenFile string, maxWait time.Duration, log *slog.Logger) (string, error) {
	table := filepath.Join(dir, tableName)
	if _, err := os.Stat(table); errors.Is(err, os.ErrNotExist) {
		return "", nil
	}
	node, err := nodeName(tokenFile)
	if err != nil {
		return "", err
	}
	waiting := sync.OnceFunc(func() { log.Info("waiting for the operator to publish the node's zone", slog.String("node", node)) })
	return backoff.Retry(ctx, func() (string, error) {
		text, err := os.ReadFile(table)
		var zones map[string]string
		if err == nil {
			err = json.Unmarshal(text, &zones)
		}
		if err != nil {
			return "", backoff.Permanent(fmt.Errorf("read %s: %w", table, err))
		}
		zone, ok := zones[node]
		if !ok {
			waiting()
			return "", fmt.Errorf("%s does not list node %s; check that the operator is running and not paused", table, node)
		}
		return zone, nil
	}, backoff.WithBackOff(backoff.NewConstantBackOff(pollInterval)), backoff.WithMaxElapsedTime(maxWait))
}

// nodeName returns the node name claim, which Kubernetes 1.30 and later adds to a pod's token. The signature is not
// verified, because the kubelet wrote the file.
func nodeName(tokenFile string) (string, error) {
	token, err := os.ReadFile(tokenFile)
	if err != nil {
		return "", err
	}
	var claims struct {
		jwt.RegisteredClaims

		Kubernetes struct {
			Node struct {
				Name string `json:"name"`
			} `json:"node"`
		} `json:"kubernetes.io"`
	}
	if _, _, err := jwt.NewParser().ParseUnverified(strings.TrimSpace(string(token)), &claims); err != nil {
		return "", fmt.Errorf("read %s: %w", tokenFile, err)
	}
	if claims.Kubernetes.Node.Name == "" {
		return "", fmt.Errorf("%s does not name the pod's node", tokenFile)
	}
	return claims.Kubernetes.Node.Name, nil
}
