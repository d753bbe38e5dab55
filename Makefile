# `make help` lists the targets. They require Go (the version in go.mod), make, git and bash. Other tools are built from
# pinned sources (hack/tools) or, as root on Debian, installed (hack/need.sh).

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := all
MAKEFLAGS += --no-print-directory

# One build configuration for all targets; hack/env.sh gives the reason.
export CGO_ENABLED := 0
export GOFLAGS := $(shell . hack/env.sh && echo "$$GOFLAGS")

VERSION ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo unknown)
DATA    ?= ./data
IMAGE   ?= felix:$(VERSION)
IMAGE_TAR_NAME ?= felix.local/felix:e2e
# `make cluster-up` uses a different cluster name from `make e2e`, so that the two do not conflict.
CLUSTER ?= felix-hand
LDFLAGS := -s -w -X main.version=$(VERSION)

# Packages whose tests need no external program.
PACKAGES = $(shell go list ./... | sed 's,^felix.dev/felix,.,' | grep -v -E '/test/(chaos$$|e2e$$|postgres$$|controllers(/|$$)|conformance(/|$$))')
# The race detector makes these five to ten times slower, so only RACED_CLUSTER_TESTS run with it.
CLUSTERS = ./test/sim ./test/faults ./broker ./broker/quorum ./broker/cluster ./broker/replica ./internal/testkit/simcluster ./cmd/felix/internal/featuretable
RACED_CLUSTER_TESTS = ThreeBrokersServeOneStream PlainPublisherSurvivesLeaderStop DrainMovesAllReplicasAndShards \
	CacheInClusterBehindOneAddress ConsumerGroupAcrossLeaderChangeAndRelay ForcedRecoveryFromAStaleSurvivor \
	BrokerRebuildsAfterMajorityRollback RandomFaults Replace LeaderFailsDuringARemoval WipedVolume MoveAndTransfer \
	FailoversUnderLoad CatchUpIsResumed CorruptionIsRepaired
# `make test-controllers` runs the concurrent controller packages with the race detector. The others start no goroutines.
NO_RACE = $(CLUSTERS) ./controllers ./controllers/% ./api/% ./hack/house ./broker/placement ./broker/wire
# These run twice, because the race detector changes allocations and needs smaller cases.
FULL_SIZE = ./broker/seglog ./broker/wal ./broker/internal/state/groups
# These long tests of FULL_SIZE call the code from one goroutine, so they run only without the race detector.
SEQUENTIAL_TESTS = RoutedGroupKeepsKeyOrderWithAnyClocks FullShardsKeepKeyOrder RunsMatchModel GroupMatchesModel \
	PublishersThatAdoptACountLateKeepKeyOrder RedrivenRecordsNeverRunBesideTheirKey CopyRuleNeverRevivesKeys \
	CompactionSurvivesPowerLossAtEachStep CompactionSurvivesErrorAtEachStep
# go test starts packages in order, so the slowest come first.
SLOWEST = ./broker/internal/protocol/kafka ./broker/server ./cmd/felix/internal/cli ./client ./broker/seglog ./cmd/felix/internal/backup ./cmd/felix/internal/bench \
	./cmd/kubectl-felix/internal/cli ./broker/catalog ./cmd/felix/internal/demo ./broker/stream ./test/consume
# Tests also wait, so it takes more packages than CPUs to keep the host busy. Many more starve the clusters on slow CPUs.
AT_ONCE = $$(( $$(getconf _NPROCESSORS_ONLN) * 2 ))

##@ Build

.PHONY: all
all: build ## Build everything (the default)

.PHONY: build
build: bin/felix bin/felix-operator bin/kubectl-felix ## Build bin/felix, bin/felix-operator and bin/kubectl-felix, static binaries stamped with the version

.PHONY: bin/felix bin/felix-operator bin/kubectl-felix
bin/felix bin/felix-operator bin/kubectl-felix: # go build tracks the dependencies
	go build -buildvcs=false -ldflags '$(LDFLAGS)' -o $@ ./cmd/$(@F)

.PHONY: run
run: bin/felix ## Run a demo: a broker under ./data, a publisher and two subscribers (FOR=10s limits its time)
	bin/felix demo hello --data $(DATA) $(if $(FOR),--for $(FOR))

.PHONY: run-cluster
run-cluster: bin/felix ## Run a failover demo: three brokers whose leader is killed under load (FOR=1m, KILLS=1)
	bin/felix demo failover $(if $(FOR),--for $(FOR)) $(if $(KILLS),--kills $(KILLS))

.PHONY: image
image: ## Build the container image (needs a container engine)
	@engine=$$(command -v docker || command -v podman || true); \
	if [ -z "$$engine" ]; then \
		echo "make image needs docker or podman, and neither is installed" >&2; exit 1; fi; \
	if ! "$$engine" info >/dev/null 2>&1; then \
		echo "make image needs a running engine: '$$engine info' fails, so there is none on this machine" >&2; exit 1; fi; \
	"$$engine" build --build-arg VERSION=$(VERSION) -t $(IMAGE) .

.PHONY: image-tar
image-tar: build ## Pack broker, operator and the tests' client into dist/felix-image.tar, without an engine
	mkdir -p dist
	hack/k8s/image.sh $(IMAGE_TAR_NAME) dist/felix-image.tar

.PHONY: dist
dist: ## Build release archives, checksums, the chart, the npm package and the install and krew manifests (PLATFORMS, IMAGE)
	VERSION=$(VERSION) IMAGE=$(IMAGE) hack/dist.sh

.PHONY: clean
clean: ## Remove build output (keeps ./data)
	rm -rf bin dist .venv

##@ Test

.PHONY: test
# Most tests have small heaps and allocate quickly, so fewer collections save CPU time.
test sim sim-bugs sim-limits: export GOGC ?= 400
test: ## Run the unit tests with the race detector, and the simulated clusters
	RACE=0 hack/test.sh -p $(AT_ONCE) -count=1 -timeout 20m $(CLUSTERS) $(FULL_SIZE) $(filter-out $(CLUSTERS),$(filter $(NO_RACE),$(PACKAGES)))
	hack/test.sh -count=1 -run "^Test($$(tr ' ' '|' <<<'$(RACED_CLUSTER_TESTS)'))$$" $(filter ./broker%,$(CLUSTERS))
	hack/test.sh -p $(AT_ONCE) -parallel 4 -count=1 -timeout 20m -skip "^Test($$(tr ' ' '|' <<<'$(SEQUENTIAL_TESTS)'))$$" \
		$(SLOWEST) $(filter-out $(SLOWEST) $(NO_RACE),$(PACKAGES))

.PHONY: sim
sim: ## Explore random faults in simulated clusters (SEEDS=100 of them, from a random first SEED; SIM=Growth adds shards, SIM=Storage compacts, SIM=Zones reads from followers, SIM=Mirror runs two clusters)
	FELIX_SEED=$(or $(SEED),$$((RANDOM * 32768 + RANDOM + 1))) SIM_SEEDS=$(or $(SEEDS),100) RACE=0 TEST_FORMAT=$${TEST_FORMAT:-testname} \
		hack/test.sh -count=1 -timeout 0 -run '^TestExplore$(SIM)$$' ./test/sim

MUTATE = go run ./test/sim/mutate -seed $(or $(SEED),$$((RANDOM * 32768 + RANDOM + 1))) -seeds $(or $(SEEDS),100)

.PHONY: sim-bugs
sim-bugs: ## Require the explorer to find each planted bug within SEEDS=100 seeds (BUGS="vote-not-stored" selects)
	$(MUTATE) bugs $(BUGS)

.PHONY: sim-limits
sim-limits: ## Run SEEDS=100 seeds of the explorer in a build whose fixed limits are tiny
	$(MUTATE) limits

.PHONY: sim-large
sim-large: ## Show that placement converges in a simulated cluster of 50 brokers and 256 groups
	SIM_LARGE=1 RACE=0 hack/test.sh -count=1 -timeout 0 -v -run TestLargeClusterConverges ./test/sim

.PHONY: test-short
test-short: ## Run the quick tests without the race detector
	RACE=0 hack/test.sh -short -timeout 5m $(PACKAGES)

.PHONY: test-tcp
test-tcp: ## Run the client and fault suites over TCP (FELIX_TEST_TRANSPORT=tcp also applies to test-chaos)
	FELIX_TEST_TRANSPORT=tcp hack/test.sh -short -parallel 4 -count=1 -timeout 9m ./client
	FELIX_TEST_TRANSPORT=tcp RACE=0 hack/test.sh -count=1 -timeout 9m ./test/faults

.PHONY: test-race
test-race: ## Run the tests three times in random order, to find flaky ones
	hack/test.sh -count=3 -shuffle=on -timeout 30m $(PACKAGES)

.PHONY: soak
soak: ## Fresh seeds, time limits, long chaos runs, the newest clients and the full e2e suite (STEPS="test chaos" selects)
	hack/soak.sh $(STEPS)

.PHONY: test-compat
test-compat: build ## Compare APIs with the released commits, open their data and upgrade their clusters
	hack/need.sh postgres
	RACE=0 hack/test.sh -tags compat -count=1 -parallel 4 -timeout 18m ./test/compat/...

.PHONY: test-install
test-install: ## Install from a release archive and with go install, outside the checkout
	RACE=0 hack/test.sh -tags install -count=1 -timeout 14m ./test/install/...

.PHONY: test-chaos
test-chaos: ## Kill, pause and partition brokers under load (CHAOS_FOR=20m adds seeds)
	hack/need.sh postgres
	RACE=0 TEST_FORMAT=$${TEST_FORMAT:-testname} hack/test.sh -tags chaos -count=1 -timeout $${CHAOS_TIMEOUT:-120m} ./test/chaos/...

.PHONY: test-memory
test-memory: ## Overload one and three brokers in 512 MiB cgroups (needs root or FELIX_CGROUP_PARENT; OVERLOAD_FOR=25s)
	FELIX_OVERLOAD_FOR=$${OVERLOAD_FOR:-25s} RACE=0 TEST_FORMAT=$${TEST_FORMAT:-standard-verbose} \
		hack/test.sh -tags chaos -count=1 -timeout 19m -run TestOverloadUnderMemoryLimit ./test/chaos

.PHONY: test-stalled
test-stalled: ## Stall subscribers of every protocol on a broker in a 512 MiB cgroup (needs root or FELIX_CGROUP_PARENT; STALLED=6000, CASES=regexp)
	FELIX_STALLED_SUBSCRIBERS=$${STALLED:-6000} RACE=0 TEST_FORMAT=$${TEST_FORMAT:-standard-verbose} \
		hack/test.sh -tags chaos -count=1 -timeout 29m -run "TestStalledSubscribersUnderMemoryLimit/($${CASES:-.})" ./test/chaos

.PHONY: test-ageing
test-ageing: ## Take three brokers in 512 MiB cgroups to the limits of their state (needs root or FELIX_CGROUP_PARENT; OMIT= adds four slow steps)
	hack/need.sh postgres
	FELIX_AGEING=1 FELIX_AGEING_OMIT="$${OMIT-removed brokers,term history,tombstones,shard additions}" RACE=0 TEST_FORMAT=$${TEST_FORMAT:-standard-verbose} \
		hack/test.sh -tags chaos -count=1 -timeout 44m -run TestAgeingUnderMemoryLimit ./test/chaos

.PHONY: test-postgres
test-postgres: ## Test PostgreSQL streams against a real server
	for need in postgres pgbouncer; do hack/need.sh $$need; done
	hack/test.sh -count=1 -timeout 20m ./test/postgres

.PHONY: test-kafka
test-kafka: bin/felix ## Test the Kafka listener with kcat and franz-go, against one broker and three
	hack/need.sh kcat
	RACE=0 hack/test.sh -tags kafka -count=1 -timeout 4m ./test/kafka
	RACE=0 hack/test.sh -tags synctests -count=1 -timeout 2m -run TestFranzGroup ./broker/internal/protocol/kafka

.PHONY: test-kafka-compare
test-kafka-compare: bin/felix ## Compare the Kafka listener's responses with Apache Kafka's, on one broker and three
	hack/need.sh kcat
	test/kafka/install.sh apache
	RACE=0 hack/test.sh -tags kafka,kafkapeers -count=1 -timeout 14m -run TestResponsesMatchApacheKafka ./test/kafka

.PHONY: test-kafka-apps
test-kafka-apps: bin/felix ## Run Spring Kafka's retry topics and Kafka's own tools against a cluster that loses brokers
	hack/need.sh kcat
	test/kafka/install.sh apps
	RACE=0 hack/test.sh -tags kafka,kafkapeers -count=1 -timeout 14m -run 'TestSpring|TestTools' ./test/kafka

.PHONY: test-kafka-clients
test-kafka-clients: bin/felix ## Test the Kafka listener with the Java, Python, JavaScript and Go clients, and with Kafka Connect and Streams
	test/kafka/install.sh clients
	RACE=0 hack/test.sh -tags kafka,kafkapeers -count=1 -timeout 19m -run 'TestClients|TestConnect|TestStreams' ./test/kafka

.PHONY: test-kafka-suites
test-kafka-suites: bin/felix ## Run the test suites of kafka-go and franz-go against Felix and Apache Kafka
	hack/need.sh netns
	test/kafka/install.sh apache
	test/kafka/install-suites.sh
	RACE=0 TEST_FORMAT=standard-verbose hack/test.sh -tags kafka,kafkapeers -count=1 -timeout 25m -run TestSuitesMatchApacheKafka ./test/kafka

.PHONY: test-kafka-faults
test-kafka-faults: bin/felix ## Run idempotent librdkafka and Java producers through 50 pauses, kills and leader changes
	test/kafka/install.sh clients
	RACE=0 hack/test.sh -tags kafka,kafkapeers -count=1 -timeout 19m -run TestIdempotentProducers ./test/kafka

.PHONY: test-browser
test-browser: bin/felix ## Test the console, the JavaScript client, EventSource and the web examples in Chromium (SCREENSHOTS=/some/dir)
	for need in browser postgres python kcat; do hack/need.sh $$need; done
	go build -buildvcs=false -o bin/order-worker ./examples/order-worker
	if bin=$$(hack/prebuilt.sh nodejs); then PATH=$$bin:$$PATH; fi; hack/npm.sh test

.PHONY: test-s3
test-s3: ## Test backups against a real S3 server
	bin=$$(hack/prebuilt.sh seaweedfs) && PATH=$$PATH:$$bin RACE=0 hack/test.sh -count=1 -run TestS3 ./cmd/felix/internal/backup

.PHONY: test-newcomer
test-newcomer: ## Run the commands of the README and the getting-started pages in a clean clone (ports 5000, 5001, 5080 and 9092)
	hack/need.sh kcat
	hack/need.sh curl
	hack/need.sh python
	RACE=0 hack/test.sh -tags newcomer -count=1 -timeout 15m ./test/newcomer

.PHONY: conformance
conformance: bin/felix ## Test the published Python client against a broker and a cluster
	hack/need.sh python
	test/conformance/run.sh

.PHONY: test-controllers
test-controllers: ## Test the controllers against a real API server and check their coverage
	hack/k8s/controllers.sh

.PHONY: test-chart
test-chart: bin/felix-operator ## Test the Helm chart against a real API server
	HELM=$$(hack/tool.sh helm) KUBEBUILDER_ASSETS=$$(hack/k8s/build.sh control) FELIX_OPERATOR=$(CURDIR)/bin/felix-operator \
		RACE=0 hack/test.sh -tags chart -count=1 -timeout 10m ./test/chart

.PHONY: e2e
e2e: ## Test the operator and brokers on a local three-node cluster (root; E2E_SHORT=1, E2E_KEEP=1, E2E_RUN=TestName)
	hack/k8s/e2e.sh $(if $(E2E_RUN),-test.run '$(E2E_RUN)')

E2E_DATA_TESTS = BackupAndRestore ForcedRecovery DeletedPVCsAreSaved ReplaceEveryNode UpgradeRollbackAndFinalize

.PHONY: e2e-data
e2e-data: ## Run the long end-to-end tests that protect data, on a cluster of their own (root)
	FELIX_CLUSTER=felix-e2e-data hack/k8s/e2e.sh -test.run "^Test($$(tr ' ' '|' <<<'$(E2E_DATA_TESTS)'))$$"

.PHONY: fuzz
fuzz: ## Run every fuzz target (FUZZTIME, default 10s each)
	hack/fuzz.sh

.PHONY: bench
bench: ## Go benchmarks of the hot paths (COUNT, OLD=file to compare with)
	hack/bench.sh

.PHONY: bench-compare
bench-compare: ## Compare with NATS, centrifuge and Apache Kafka; writes a table and a plot to dist/ (ARGS="-only quorum" selects rows)
	NAME=bench-compare test/bench/table.sh -compare -keep $(ARGS)

##@ Source

.PHONY: fmt
fmt: ## Format (gofumpt, import groups)
	lint=$$(hack/tool.sh golangci-lint); "$$lint" fmt

.PHONY: lint
lint: ## golangci-lint with the list in .golangci.yml
	lint=$$(hack/tool.sh golangci-lint); "$$lint" run ./...

.PHONY: generate
generate: ## Regenerate all generated files
	go generate ./...

.PHONY: js
js: ## Rebuild the JavaScript client from client/js (needs Node.js)
	hack/npm.sh build

.PHONY: manifests
manifests: ## Regenerate the CRDs, their reference (docs/reference/crds.md), the roles and the deepcopy functions of the operator
	go generate ./api/...

.PHONY: verify
verify: ## Run the static checks: generated files, go.mod, types, repository checks, format, lint
	hack/verify.sh

.PHONY: sbom
sbom: ## List the modules in each binary (dist/*.modules.txt)
	mkdir -p dist
	$(MAKE) build
	go version -m bin/felix > dist/felix.modules.txt
	go version -m bin/felix-operator > dist/felix-operator.modules.txt
	go version -m bin/kubectl-felix > dist/kubectl-felix.modules.txt

##@ Local Kubernetes

.PHONY: k8s-bins
k8s-bins: ## Install or build the Kubernetes that tests use
	@hack/k8s/build.sh cluster

.PHONY: cluster-up
cluster-up: image-tar ## Start a three-node cluster with the Felix image (root); then hack/k8s/cluster.sh run kubectl ...
	FELIX_CLUSTER=$(CLUSTER) hack/k8s/cluster.sh up
	FELIX_CLUSTER=$(CLUSTER) hack/k8s/cluster.sh load dist/felix-image.tar

.PHONY: cluster-down
cluster-down: ## Delete that cluster
	FELIX_CLUSTER=$(CLUSTER) hack/k8s/cluster.sh down

##@ Other

.PHONY: tools
tools: ## Install or build the tools that CI uses
	for tool in gotestsum golangci-lint controller-gen crd-ref-docs kustomize helm; do hack/tool.sh $$tool; done

.PHONY: help
help: ## Show this list
	@awk 'BEGIN {FS = ":.*## "} \
		/^##@/ {printf "\n%s\n", substr($$0, 5)} \
		/^[a-z0-9-]+:.*## / {printf "  make %-16s %s\n", $$1, $$2}' $(MAKEFILE_LIST)
