//go:build unix

package demo

import (
	"context"

	"felix.dev/felix/broker/pglog/pgserver"
)

func startPostgres(ctx context.Context, dir string) (postgresServer, error) {
	s, err := pgserver.Start(ctx, dir)
	if err != nil {
		return nil, err
	}
	return s, nil
}
