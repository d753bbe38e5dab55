//go:build kafka && kafkapeers

package kafka

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/proc"
)

const (
	// suiteAddr is the broker's address in the suites' sources.
	suiteAddr = "127.0.0.1:9092"
	// suiteBrokerVariable names the broker in a copy of the test that runs in its own network namespace.
	suiteBrokerVariable = "KAFKA_SUITE_BROKER"
	// suiteLogs receives the output of each test, as BROKER/SUITE/TEST.
	suiteLogs = installed + "/suite-logs"
)

// A suite is the test binary of a client library. install-suites.sh builds it as NAME/suite.test.
type suite struct {
	name string
	env  []string
	omit string // a test that does not run
}

var suites = []suite{
	// TestDialerResolver names a public host. The skipped nettest checks the client's implementation of net.Conn.
	{name: "kafka-go", env: []string{"KAFKA_VERSION=3.7.0", "KAFKA_SKIP_NETTEST=1"}, omit: "TestDialerResolver"},
	{name: "franz-go", env: []string{"KGO_SEEDS=" + suiteAddr, "KGO_TEST_RF=1", "KGO_TEST_RECORDS=2000", "KGO_TEST_MAX_TOPIC_PARTS=3"}},
}

// TestSuitesMatchApacheKafka runs the suites against both brokers. testdata/kafka-only.txt must list each test that
// fails on Felix or passes only on Apache Kafka. Some tests race with Apache Kafka, so a failure there excuses nothing.
func TestSuitesMatchApacheKafka(t *testing.T) {
	if broker := os.Getenv(suiteBrokerVariable); broker != "" {
		runSuites(t, broker)
		return
	}
	var running sync.WaitGroup
	for _, broker := range []string{"felix", "apache"} {
		running.Go(func() {
			// The PID namespace ends the broker and the suites even if the copy is killed.
			out, err := proc.Runner{Env: []string{suiteBrokerVariable + "=" + broker}}.Try(t.Context(), "unshare",
				"--map-root-user", "--net", "--pid", "--mount-proc", "--kill-child", os.Args[0], "-test.run=^"+t.Name()+"$")
			if err != nil {
				t.Errorf("run the suites against %s: %v\n%s", broker, err, out)
			}
		})
	}
	if running.Wait(); t.Failed() {
		return
	}
	for _, s := range suites {
		t.Run(s.name, s.compare)
	}
}

func runSuites(t *testing.T, broker string) {
	t.Helper()
	proc.Runner{}.Run(t, "ip", "link", "set", "lo", "up")
	if broker == "felix" {
		serve(t, "--dev", "--data", t.TempDir(), "--kafka", suiteAddr, "--kafka-advertise", "localhost:9092")
	} else {
		config := string(testkit.ReadFile(t, "testdata/suites.properties")) + "log.dirs=" + t.TempDir()
		launchApacheKafka(t, writeFile(t, "server.properties", config))
	}
	newTranscript(t, suiteAddr).connect().create("ready", 1)
	for _, s := range suites {
		s.run(t, filepath.Join(suiteLogs, broker, s.name))
	}
}

// run gives each test its own process, so that a panic or a timeout does not affect the others.
func (s suite) run(t *testing.T, logs string) {
	t.Helper()
	testkit.Must(t, os.RemoveAll(logs))
	testkit.Must(t, os.MkdirAll(logs, 0o750))
	runner, slots := proc.Runner{Dir: filepath.Join(installed, s.name), Env: s.env}, make(chan struct{}, 4)
	var running sync.WaitGroup
	for name := range strings.FieldsSeq(runner.Run(t, "./suite.test", "-test.list=^Test")) {
		if name == s.omit {
			continue
		}
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			out, err := runner.Try(t.Context(), "./suite.test", "-test.v", "-test.timeout=3m", "-test.parallel=4", "-test.run=^"+name+"$")
			if err != nil {
				out += fmt.Sprintf("%v\n--- FAIL: %s (process)\n", err, name)
			}
			if err := os.WriteFile(filepath.Join(logs, name), []byte(out), 0o600); err != nil {
				t.Error(err)
			}
		})
	}
	running.Wait()
}

var resultLine = regexp.MustCompile(`(?m)^ *--- (PASS|FAIL|SKIP): (\S+) \(`)

// results maps each test and subtest to PASS, FAIL or SKIP.
func (s suite) results(t *testing.T, broker string) map[string]string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(suiteLogs, broker, s.name, "*"))
	testkit.Must(t, err)
	results := make(map[string]string)
	for _, file := range files {
		for _, match := range resultLine.FindAllStringSubmatch(string(testkit.ReadFile(t, file)), -1) {
			results[match[2]] = match[1]
		}
	}
	return results
}

func (s suite) compare(t *testing.T) {
	listed, err := parseKafkaOnly(string(testkit.ReadFile(t, "testdata/kafka-only.txt")), s.name)
	testkit.Must(t, err)
	results := suiteResults{felix: s.results(t, "felix"), apache: s.results(t, "apache")}
	outcomes, problems := results.judge(listed, maxExempt[s.name])
	for _, problem := range problems {
		t.Errorf("%s; see %s", problem, suiteLogs)
	}
	for _, name := range outcomes["neither"] {
		t.Logf("%s: %q on Felix, %q on Apache Kafka", name, results.felix[name], results.apache[name])
	}
	for _, outcome := range slices.Sorted(maps.Keys(outcomes)) {
		t.Logf("%4d pass on %s", len(outcomes[outcome]), outcome)
	}
}
