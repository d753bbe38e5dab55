# Linters are listed by name, so that an upgrade enables none implicitly. Each exclusion gives its reason.
version: "2"

run:
  # Also lint the suites that need a build tag, such as `make conformance`, `make test-chaos` and `make e2e`.
  build-tags: [chaos, chart, compat, conformance, controllers, e2e, install, kafka, kafkapeers, newcomer, synctests]
  timeout: 25m
  modules-download-mode: readonly

linters:
  default: none
  enable:
    - bodyclose
    - depguard
    - errcheck
    - errorlint
    - exhaustive
    - gosec
    - govet
    - misspell
    - modernize
    - nilerr
    - noctx
    - nolintlint
    - revive
    - staticcheck
    - unconvert
    - unparam

  settings:
    errcheck:
      check-type-assertions: true
      exclude-functions:
        # A failure to print cannot be reported anywhere.
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
        # An error from closing a body does not affect the data already read.
        - (io.ReadCloser).Close

    exhaustive:
      default-signifies-exhaustive: true

    gosec:
      excludes:
        - G104 # Duplicates errcheck, without its exclusions.
        - G115 # Integer conversions are pervasive in codecs; input bounds are checked and fuzzed.
        - G304 # File paths come from the configuration.

    govet:
      enable-all: true
      disable:
        - fieldalignment # Fields are grouped by the lock that guards them.
        - shadow         # Shadowing `err` is idiomatic.

    nolintlint:
      require-explanation: true
      require-specific: true

    revive:
      rules:
        - name: blank-imports
        - name: context-as-argument
        - name: context-keys-type
        - name: dot-imports
        - name: empty-block
        - name: error-naming
        - name: error-return
        - name: error-strings
        - name: errorf
        - name: exported
        - name: increment-decrement
        - name: indent-error-flow
        - name: package-comments
        - name: range
        - name: receiver-naming
        - name: redefines-builtin-id
        - name: superfluous-else
        - name: time-naming
        - name: unexported-return
        - name: unreachable-code
        - name: var-declaration
        - name: var-naming

    depguard:
      rules:
        # Rules for all code.
        everywhere:
          list-mode: lax
          deny:
            - { pkg: "github.com/stretchr/testify", desc: "tests use testing and go-cmp" }
            - { pkg: "github.com/pkg/errors", desc: "use errors and fmt.Errorf with %w" }
            - { pkg: "io/ioutil", desc: "use io and os" }
            - { pkg: "math/rand$", desc: "use math/rand/v2, passed in" }
            - { pkg: "gopkg.in/yaml.v2", desc: "use sigs.k8s.io/yaml" }
            - { pkg: "gopkg.in/yaml.v3", desc: "use sigs.k8s.io/yaml" }

        product:
          list-mode: lax
          files: ["$all", "!$test", "!**/test/**", "!**/hack/**", "!**/internal/testkit/**", "!**/felixtest/**"]
          deny:
            - { pkg: "log$", desc: "use log/slog, passed in" }
            - { pkg: "testing", desc: "it is for tests" }
            - { pkg: "github.com/google/go-cmp", desc: "it is for tests" }
            - { pkg: "go.uber.org/goleak", desc: "it is for tests" }
            - { pkg: "pgregory.net/rapid", desc: "it is for tests" }
            - { pkg: "github.com/rogpeppe/go-internal", desc: "it is for tests" }
            - { pkg: "felix.dev/felix/broker/vfs/faultfs", desc: "it is for tests" }
            - { pkg: "felix.dev/felix/broker/peer/faultnet", desc: "it is for tests" }

        # The package layers, from the bottom up. hack/house/layers.go enforces them in `make test`; change it first.
        wire:
          list-mode: strict
          files: ["**/broker/wire/*.go", "!$test"]
          allow: ["$gostd"]
        frameio:
          list-mode: strict
          files: ["**/broker/wire/frameio/**/*.go", "!$test"]
          allow: ["$gostd", "felix.dev/felix/broker/wire$"]
        vfs:
          list-mode: strict
          files: ["**/broker/vfs/**/*.go", "!$test"]
          allow: ["$gostd", "golang.org/x/sys", "felix.dev/felix/broker/vfs"]
        udp:
          list-mode: lax
          files: ["**/broker/udp/**/*.go", "!$test"]
          deny:
            - { pkg: "felix.dev/felix", desc: "udp must not import other Felix packages" }
        metrics:
          list-mode: lax
          files: ["**/broker/metrics/**/*.go", "!$test"]
          deny:
            - { pkg: "felix.dev/felix", desc: "metrics must not import the packages that update them" }
        logs-catalog-auth:
          list-mode: lax
          files: ["**/broker/seglog/**/*.go", "**/broker/catalog/**/*.go", "**/broker/auth/**/*.go", "!$test"]
          deny:
            - { pkg: "felix.dev/felix/broker$", desc: "imports must point to lower layers" }
            - { pkg: "felix.dev/felix/broker/server", desc: "imports must point to lower layers" }
            - { pkg: "felix.dev/felix/broker/admin", desc: "imports must point to lower layers" }
            - { pkg: "felix.dev/felix/broker/egress", desc: "imports must point to lower layers" }
            - { pkg: "felix.dev/felix/broker/stream", desc: "imports must point to lower layers" }
            - { pkg: "felix.dev/felix/broker/udp", desc: "no network here" }
            - { pkg: "felix.dev/felix/client", desc: "the broker's parts do not use the client" }
            - { pkg: "github.com/quic-go/quic-go", desc: "no network here" }
        stream:
          list-mode: lax
          files: ["**/broker/stream/**/*.go", "!$test"]
          deny:
            - { pkg: "felix.dev/felix/broker$", desc: "imports must point to lower layers" }
            - { pkg: "felix.dev/felix/broker/server", desc: "imports must point to lower layers" }
            - { pkg: "felix.dev/felix/broker/admin", desc: "imports must point to lower layers" }
            - { pkg: "felix.dev/felix/broker/egress", desc: "imports must point to lower layers" }
            - { pkg: "felix.dev/felix/client", desc: "the broker's parts do not use the client" }
            - { pkg: "github.com/quic-go/quic-go", desc: "no network here" }
        egress:
          list-mode: lax
          files: ["**/broker/egress/**/*.go", "!$test"]
          deny:
            - { pkg: "felix.dev/felix/broker$", desc: "imports must point to lower layers" }
            - { pkg: "felix.dev/felix/broker/server", desc: "imports must point to lower layers" }
            - { pkg: "felix.dev/felix/broker/admin", desc: "imports must point to lower layers" }
            - { pkg: "felix.dev/felix/client", desc: "the broker's parts do not use the client" }
        server:
          list-mode: lax
          files: ["**/broker/server/**/*.go", "!$test"]
          deny:
            - { pkg: "felix.dev/felix/broker$", desc: "imports must point to lower layers" }
            - { pkg: "felix.dev/felix/broker/admin", desc: "server and admin must not import each other" }
            - { pkg: "felix.dev/felix/client", desc: "the broker's parts do not use the client" }
        admin:
          list-mode: lax
          files: ["**/broker/admin/**/*.go", "!$test"]
          deny:
            - { pkg: "felix.dev/felix/broker$", desc: "imports must point to lower layers" }
            - { pkg: "felix.dev/felix/broker/server", desc: "server and admin must not import each other" }
            - { pkg: "felix.dev/felix/client", desc: "the broker's parts do not use the client" }
        client:
          list-mode: lax
          files: ["**/client/**/*.go", "!$test"]
          allow: ["felix.dev/felix/broker/wire", "felix.dev/felix/broker/udp", "felix.dev/felix/client", "felix.dev/felix/internal/freeport", "felix.dev/felix/internal/framezip", "felix.dev/felix/internal/multiplex", "felix.dev/felix/internal/transport", "felix.dev/felix/internal/usertext", "felix.dev/felix/internal/parse", "felix.dev/felix/internal/reload"]
          deny:
            - { pkg: "felix.dev/felix", desc: "the client may import only the wire protocol" }
        command:
          list-mode: lax
          files: ["**/cmd/felix/**/*.go", "!$test"]
          deny:
            - { pkg: "felix.dev/felix/broker/server", desc: "go through package broker" }
            - { pkg: "felix.dev/felix/broker/egress", desc: "go through package broker" }
            - { pkg: "felix.dev/felix/broker/stream", desc: "go through package broker" }
        api:
          list-mode: lax
          files: ["**/api/v1alpha1/**/*.go", "!$test"]
          deny:
            - { pkg: "felix.dev/felix", desc: "the API package contains only types" }
            - { pkg: "sigs.k8s.io/controller-runtime", desc: "importers of the API should not have to link it" }
        controllers:
          list-mode: lax
          files: ["**/controllers/**/*.go", "!$test"]
          allow: ["felix.dev/felix/broker/admin"]
          deny:
            - { pkg: "felix.dev/felix/broker", desc: "the operator uses only the admin API" }
            - { pkg: "felix.dev/felix/client", desc: "the operator uses only the admin API" }
            - { pkg: "felix.dev/felix/controllers/fleet/fleettest", desc: "it is for tests" }

  exclusions:
    generated: strict
    rules:
      # Tests may ignore errors from Close, run any program and write to any path.
      - path: _test\.go
        linters: [gosec, noctx, unparam]
      - path: _test\.go
        linters: [errcheck]
        source: (?i)close\(
      - path: ^test/
        linters: [gosec, noctx, unparam]

issues:
  max-issues-per-linter: 0
  max-same-issues: 0

formatters:
  enable: [gci, gofumpt]
  settings:
    gofumpt:
      module-path: felix.dev/felix
    gci:
      custom-order: true
      sections: [standard, default, prefix(felix.dev/felix)]
  exclusions:
    generated: strict
