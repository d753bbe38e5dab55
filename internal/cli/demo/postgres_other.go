//go:build !unix

package demo

import (
	"context"
	"errors"
)

func startPostgres(context.Context, string) (postgresServer, error) {
	return nil, errors.New("demo: the PostgreSQL demo requires Linux or macOS")
}
