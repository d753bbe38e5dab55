# The list is by name: a linter that a new version brings is taken on purpose. Each exclusion says why.
version: "2"

run:
  # Files behind these tags are compiled by `make conformance`, `make test-chaos` and `make e2e`, and are held to the same
  # rules.
  build-tags: [chaos, chart, compat, conformance, controllers, e2e, install, newcomer]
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
        # Printing for a person: there is nobody left to tell.
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
        # The body has been read; what Close says afterwards changes nothing.
        - (io.ReadCloser).Close

    exhaustive:
      default-signifies-exhaustive: true

    gosec:
      excludes:
        - G104 # errcheck does this, and knows what we exclude.
        - G115 # Integer conversions: a wire codec is made of them; bounds are checked and fuzzed where bytes come in.
        - G304 # File names from variables: a broker's data directory is configuration.

    govet:
      enable-all: true
      disable:
        - fieldalignment # Fields are grouped by what guards them.
        - shadow         # `err` in an inner scope is Go's own habit.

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
        # What this project has decided for all code.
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
          files: ["$all", "!$test", "!**/test/**", "!**/hack/**", "!**/internal/testkit/**"]
          deny:
            - { pkg: "log$", desc: "use log/slog, passed in" }
            - { pkg: "testing", desc: "it is for tests" }
            - { pkg: "github.com/google/go-cmp", desc: "it is for tests" }
            - { pkg: "go.uber.org/goleak", desc: "it is for tests" }
            - { pkg: "pgregory.net/rapid", desc: "it is for tests" }
            - { pkg: "github.com/rogpeppe/go-internal", desc: "it is for tests" }
            - { pkg: "felix.dev/felix/broker/vfs/faultfs", desc: "it is for tests" }
            - { pkg: "felix.dev/felix/broker/peer/faultnet", desc: "it is for tests" }

        # The arrows inside the house, from the bottom up. hack/house/arrows.go says the same to `make test` and is
        # the one to change first.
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
            - { pkg: "felix.dev/felix", desc: "udp stands alone" }
        metrics:
          list-mode: lax
          files: ["**/broker/metrics/**/*.go", "!$test"]
          deny:
            - { pkg: "felix.dev/felix", desc: "metrics are told by those above, and know none of them" }
        logs-catalog-auth:
          list-mode: lax
          files: ["**/broker/seglog/**/*.go", "**/broker/catalog/**/*.go", "**/broker/auth/**/*.go", "!$test"]
          deny:
            - { pkg: "felix.dev/felix/broker$", desc: "arrows point down" }
            - { pkg: "felix.dev/felix/broker/server", desc: "arrows point down" }
            - { pkg: "felix.dev/felix/broker/admin", desc: "arrows point down" }
            - { pkg: "felix.dev/felix/broker/egress", desc: "arrows point down" }
            - { pkg: "felix.dev/felix/broker/stream", desc: "arrows point down" }
            - { pkg: "felix.dev/felix/broker/udp", desc: "no network here" }
            - { pkg: "felix.dev/felix/client", desc: "the broker's parts do not use the client" }
            - { pkg: "github.com/quic-go/quic-go", desc: "no network here" }
        stream:
          list-mode: lax
          files: ["**/broker/stream/**/*.go", "!$test"]
          deny:
            - { pkg: "felix.dev/felix/broker$", desc: "arrows point down" }
            - { pkg: "felix.dev/felix/broker/server", desc: "arrows point down" }
            - { pkg: "felix.dev/felix/broker/admin", desc: "arrows point down" }
            - { pkg: "felix.dev/felix/broker/egress", desc: "arrows point down" }
            - { pkg: "felix.dev/felix/client", desc: "the broker's parts do not use the client" }
            - { pkg: "github.com/quic-go/quic-go", desc: "no network here" }
        egress:
          list-mode: lax
          files: ["**/broker/egress/**/*.go", "!$test"]
          deny:
            - { pkg: "felix.dev/felix/broker$", desc: "arrows point down" }
            - { pkg: "felix.dev/felix/broker/server", desc: "arrows point down" }
            - { pkg: "felix.dev/felix/broker/admin", desc: "arrows point down" }
            - { pkg: "felix.dev/felix/client", desc: "the broker's parts do not use the client" }
        server:
          list-mode: lax
          files: ["**/broker/server/**/*.go", "!$test"]
          deny:
            - { pkg: "felix.dev/felix/broker$", desc: "arrows point down" }
            - { pkg: "felix.dev/felix/broker/admin", desc: "server and admin do not know each other" }
            - { pkg: "felix.dev/felix/client", desc: "the broker's parts do not use the client" }
        admin:
          list-mode: lax
          files: ["**/broker/admin/**/*.go", "!$test"]
          deny:
            - { pkg: "felix.dev/felix/broker$", desc: "arrows point down" }
            - { pkg: "felix.dev/felix/broker/server", desc: "server and admin do not know each other" }
            - { pkg: "felix.dev/felix/client", desc: "the broker's parts do not use the client" }
        client:
          list-mode: lax
          files: ["**/client/**/*.go", "!$test"]
          allow: ["felix.dev/felix/broker/wire", "felix.dev/felix/broker/udp", "felix.dev/felix/client", "felix.dev/felix/internal/freeport", "felix.dev/felix/internal/framezip", "felix.dev/felix/internal/multiplex", "felix.dev/felix/internal/transport", "felix.dev/felix/internal/usertext", "felix.dev/felix/internal/parse", "felix.dev/felix/internal/reload"]
          deny:
            - { pkg: "felix.dev/felix", desc: "the client knows the wire, not the broker" }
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
            - { pkg: "felix.dev/felix", desc: "the API is types alone" }
            - { pkg: "sigs.k8s.io/controller-runtime", desc: "whoever reads the API should not have to link it" }
        controllers:
          list-mode: lax
          files: ["**/controllers/**/*.go", "!$test"]
          allow: ["felix.dev/felix/broker/admin"]
          deny:
            - { pkg: "felix.dev/felix/broker", desc: "the operator knows brokers by their admin API" }
            - { pkg: "felix.dev/felix/client", desc: "the operator knows brokers by their admin API" }
            - { pkg: "felix.dev/felix/controllers/fleet/fleettest", desc: "it is for tests" }

  exclusions:
    generated: strict
    rules:
      # A test's helper may ignore what a closing of its own says, start what it likes, and write where it likes.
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
