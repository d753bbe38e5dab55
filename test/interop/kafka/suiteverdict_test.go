package kafka

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/internal/testkit"
)

// Sections of testdata/kafka-only.txt.
const exemptSection, defectiveSection = "[exempt]", "[defective tests]"

// unsupportedSections name the features that any number of tests may need.
var unsupportedSections = []string{"[transactions]", "[security or quota administration]", "[manual replica or broker numbering]"}

// maxExempt is the number of each suite's exempt tests that may pass only on Apache Kafka.
var maxExempt = map[string]int{"kafka-go": 2, "franz-go": 9}

// parseKafkaOnly maps a suite's listed tests to their sections.
func parseKafkaOnly(text, suite string) (map[string]string, error) {
	listed, section := make(map[string]string), ""
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		entry, ok := strings.CutPrefix(line, suite+" ")
		switch name, reason, _ := strings.Cut(entry, ": "); {
		case strings.HasPrefix(line, "["):
			section = line
		case !ok:
		case slices.Contains(unsupportedSections, section), reason != "" && (section == exemptSection || section == defectiveSection):
			listed[name] = section
		default:
			return nil, fmt.Errorf("%s: got section %q and reason %q, want an unsupported feature, or an exempt or defective test with a reason", name, section, reason)
		}
	}
	return listed, nil
}

// suiteResults maps each test and subtest of a suite to PASS, FAIL or SKIP on each broker.
type suiteResults struct{ felix, apache map[string]string }

// judge groups the tests by the brokers on which they pass, and returns the results that the list does not permit.
// It counts a test that has subtests only through them, unless it failed by itself or was skipped without being listed.
func (r suiteResults) judge(listed map[string]string, exemptLimit int) (outcomes map[string][]string, problems []string) {
	all := maps.Clone(r.felix)
	maps.Copy(all, r.apache)
	names, outcomes := slices.Sorted(maps.Keys(all)), make(map[string][]string)
	for _, name := range names {
		ours, theirs, section := r.felix[name], r.apache[name], listed[name]
		if (ours != "SKIP" || section != "") && slices.ContainsFunc(names, func(sub string) bool {
			return strings.HasPrefix(sub, name+"/") && (ours != "FAIL" || r.felix[sub] == "FAIL" || r.felix[sub] == "")
		}) {
			continue
		}
		outcome := "neither"
		switch felix, apache := ours == "PASS", theirs == "PASS"; {
		case felix && apache:
			outcome = "both"
		case felix:
			outcome = "only Felix"
		case section == "" && (apache || ours != "SKIP"), section == defectiveSection && apache:
			problems = append(problems, fmt.Sprintf("%s: got %q on Felix and %q on Apache Kafka, want PASS", name, ours, theirs))
			continue
		case apache:
			outcome = "only Apache Kafka " + section
		}
		outcomes[outcome] = append(outcomes[outcome], name)
	}
	for _, name := range slices.Sorted(maps.Keys(listed)) {
		if r.felix[name] == "PASS" || all[name] == "" {
			problems = append(problems, name+": listed, but passes on Felix or does not exist")
		}
	}
	if exempt := outcomes["only Apache Kafka "+exemptSection]; len(exempt) > exemptLimit {
		problems = append(problems, fmt.Sprintf("exempt tests: got %q, want at most %d", exempt, exemptLimit))
	}
	if n, both := len(outcomes["only Felix"])+len(outcomes["neither"]), len(outcomes["both"]); n*10 >= both {
		problems = append(problems, fmt.Sprintf("Apache Kafka: %d tests do not pass, want less than a tenth of the %d that pass on both", n, both))
	}
	return outcomes, problems
}

func TestSuiteVerdict(t *testing.T) {
	type row struct{ name, felix, apache, section string }
	for name, c := range map[string]struct {
		rows []row
		want []string // the subject of each problem
	}{
		"unlisted failure":          {[]row{{"A", "FAIL", "PASS", ""}}, []string{"A"}},
		"unlisted skip":             {[]row{{"A", "SKIP", "PASS", ""}}, []string{"A"}},
		"no result on Felix":        {[]row{{"A", "", "PASS", ""}}, []string{"A"}},
		"unlisted failure on both":  {[]row{{"A", "FAIL", "FAIL", ""}}, []string{"A"}},
		"skipped on both":           {[]row{{"A", "SKIP", "SKIP", ""}}, nil},
		"unsupported and exempt":    {[]row{{"A", "FAIL", "PASS", "[transactions]"}, {"B", "SKIP", "PASS", exemptSection}}, nil},
		"too many exempt":           {[]row{{"A", "FAIL", "PASS", exemptSection}, {"B", "SKIP", "PASS", exemptSection}}, []string{"exempt tests"}},
		"defective":                 {[]row{{"A", "FAIL", "FAIL", defectiveSection}}, nil},
		"defective only on Felix":   {[]row{{"A", "FAIL", "PASS", defectiveSection}}, []string{"A"}},
		"obsolete entries":          {[]row{{"A", "PASS", "PASS", exemptSection}, {"B", "", "", exemptSection}}, []string{"A", "B"}},
		"parent of an exempt test":  {[]row{{"A", "FAIL", "PASS", ""}, {"A/b", "FAIL", "PASS", exemptSection}}, nil},
		"subtest of an exempt test": {[]row{{"A", "FAIL", "PASS", exemptSection}, {"A/b", "FAIL", "PASS", ""}}, []string{"A/b"}},
		"only the parent fails":     {[]row{{"A", "FAIL", "PASS", ""}, {"A/b", "PASS", "PASS", ""}}, []string{"A"}},
		"only the parent skips":     {[]row{{"A", "SKIP", "PASS", ""}, {"A/b", "PASS", "PASS", ""}}, []string{"A"}},
		"Apache Kafka is broken":    {[]row{{"A", "PASS", "FAIL", ""}, {"B", "PASS", "FAIL", ""}}, []string{"Apache Kafka"}},
	} {
		t.Run(name, func(t *testing.T) {
			r, listed := suiteResults{map[string]string{}, map[string]string{}}, map[string]string{}
			for i := range 20 {
				c.rows = append(c.rows, row{fmt.Sprint("Passing", i), "PASS", "PASS", ""})
			}
			for _, test := range c.rows {
				r.felix[test.name], r.apache[test.name], listed[test.name] = test.felix, test.apache, test.section
			}
			for _, m := range []map[string]string{r.felix, r.apache, listed} {
				maps.DeleteFunc(m, func(_, value string) bool { return value == "" })
			}
			_, problems := r.judge(listed, 1)
			var got []string
			for _, problem := range problems {
				subject, _, _ := strings.Cut(problem, ":")
				got = append(got, subject)
			}
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Errorf("subjects of the problems %q (-want +got):\n%s", problems, diff)
			}
		})
	}
}

func TestKafkaOnlyTestsHaveReasons(t *testing.T) {
	for suite := range maxExempt {
		if listed, err := parseKafkaOnly(string(testkit.ReadFile(t, "testdata/kafka-only.txt")), suite); err != nil || len(listed) == 0 {
			t.Errorf("parse the list of %s: got %d tests and error %v, want some tests", suite, len(listed), err)
		}
	}
	for _, text := range []string{"s A: reason", "[other]\ns A: reason", "[exempt]\ns A", "[defective tests]\ns A"} {
		if listed, err := parseKafkaOnly(text, "s"); err == nil {
			t.Errorf("parse %q: got %v, want an error", text, listed)
		}
	}
}
