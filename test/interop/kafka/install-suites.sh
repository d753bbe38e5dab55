#!/usr/bin/env bash
# Fetches the test suites of kafka-go and franz-go, and builds each as bin/kafka/NAME/suite.test beside its sources.
set -euo pipefail
cd "$(dirname "$0")/../../.."
out=$PWD/bin/kafka

copy() { # NAME MODULE DIRECTORY
	go mod download "$2"
	local module
	module=$(go list -m -f '{{.Dir}}' "$2")
	rm -rf "${out:?}/$1"
	mkdir -p "$out"
	cp -r --no-preserve=mode "${module:?}/$3" "$out/$1"
}

copy franz-go github.com/twmb/franz-go pkg/kgo
echo 'module suite' >"$out/franz-go/go.mod" # hides the copy from ./...
go test -vet=off -c -o "$out/franz-go/suite.test" github.com/twmb/franz-go/pkg/kgo

cd / # outside Felix's module, whose go.sum must not change
copy kafka-go github.com/segmentio/kafka-go@v0.4.51 .
cd "$out/kafka-go"
rm -r example*
# The helper getOffsets leaves this field nil, and panics with any broker.
sed -i 's/^\tconn, err := cg.coordinator()$/\tcg.config.connect = makeConnect(ConsumerGroupConfig{Timeout: time.Minute})\n&/' reader_test.go
go test -mod=mod -vet=off -c -o suite.test
