package show

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/text/term"
)

const metricsText = `# HELP felix_connections Connections open now.
# TYPE felix_connections gauge
felix_connections 12
felix_publish_records_total 1000
felix_subscriptions{state="live"} 3
felix_subscriptions{state="blocked"} 1
felix_stream_records_total{stream="shop/default/a\"b"} 500 1700000000000
felix_stream_lag_records_max{stream="shop/default/a\"b"} 7
felix_stream_records_total{stream="broken
felix_other_total{a="b",c="d"} 1
felix_connections nonsense
no_value
`

func TestReadSample(t *testing.T) {
	at := time.Unix(100, 0)
	want := Sample{
		At: at, Values: map[string]float64{"felix_connections": 12, "felix_publish_records_total": 1000},
		Streams: map[string]map[string]float64{
			"felix_stream_records_total": {`shop/default/a"b`: 500}, "felix_stream_lag_records_max": {`shop/default/a"b`: 7},
		},
		States: map[string]float64{"live": 3, "blocked": 1},
	}
	if diff := cmp.Diff(want, ReadSample([]byte(metricsText), at)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func FuzzReadSample(f *testing.F) {
	f.Add([]byte(metricsText))
	f.Fuzz(func(_ *testing.T, text []byte) { ReadSample(text, time.Time{}) })
}

func TestLoads(t *testing.T) {
	sample := func(second int64, in, records, readers float64) Sample {
		return Sample{
			At: time.Unix(second, 0), Values: map[string]float64{metricPublishRecords: in, metricConnections: 2},
			Streams: map[string]map[string]float64{metricStreamRecords: {"s": records}, metricStreamSubscriptions: {"s": readers}},
			States:  map[string]float64{"live": 1, "behind": 2},
		}
	}
	l := Loads(
		map[string]Sample{"a": sample(10, 100, 50, 0), "b": sample(10, 900, 50, 0)},
		map[string]Sample{"a": sample(12, 300, 90, 1), "b": sample(12, 5, 80, 2), "c": sample(12, 70, 10, 3)},
	)
	want := Load{
		Brokers: []BrokerLoad{
			{Pod: "a", RecordsIn: 100, Clients: 2, Subscribers: 3, NotLive: 2},
			{Pod: "b", Clients: 2, Subscribers: 3, NotLive: 2}, // restarted, so its counter was reset
			{Pod: "c", Clients: 2, Subscribers: 3, NotLive: 2}, // seen for the first time
		},
		Streams: []StreamLoad{{Stream: "s", Records: 20, Subscribers: 6}},
	}
	if diff := cmp.Diff(want, l); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestSlowest(t *testing.T) {
	reader := func(id, lag, dropped uint64, state string) SlowSubscriber {
		return SlowSubscriber{Subscription: admin.Subscription{ID: id, LagRecords: lag, Dropped: dropped, State: state}}
	}
	var ids []uint64
	for _, r := range Slowest([]SlowSubscriber{reader(1, 0, 0, "live"), reader(2, 5, 0, "behind"), reader(3, 9, 0, "behind"), reader(4, 0, 3, "live"), reader(5, 0, 0, "blocked")}, 3) {
		ids = append(ids, r.ID)
	}
	if diff := cmp.Diff([]uint64{3, 2, 4}, ids); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestRedactText(t *testing.T) {
	const token = "eyJhbGciOiJFZERTQSJ9.eyJzdWIiOiJ4In0.c2lnbmF0dXJl"
	for _, text := range []string{
		"token " + token, "Authorization: Bearer s3cr3ts3cr3t", "postgres://app:s3cr3ts3cr3t@db:5432/felix?sslmode=require",
		"-----BEGIN EC PRIVATE KEY-----\ns3cr3ts3cr3t\n-----END EC PRIVATE KEY-----", "-----BEGIN PRIVATE KEY-----\ns3cr3ts3cr3t",
		`{"password": "s3cr3ts3cr3t"}`, "password=s3cr3ts3cr3t", "client_secret s", // the last one contains no secret
		"DB_PASSWORD=s3cr3t", "AWS_SECRET_ACCESS_KEY: s3cr3t", `{"apiKey":"s3cr3t"}`, `password: "s3cr3t and s3cr3t"`, "passwd='s3 s3cr3t'", "pw=1 password=abs3cr3t",
		"authorization: Basic czNjcjN0s3cr3t", `"Authorization":"Digest s3cr3t"`, "LS0tLS1CRUdJTiBQUklWQVRFIEtFWS0tLS0tCs3cr3t",
	} {
		got := RedactText(text)
		if strings.Contains(got, "s3cr3t") || strings.Contains(got, "c2lnbmF0dXJl") {
			t.Errorf("%q: %q", text, got)
		}
	}
	for _, text := range []string{
		"felix_auth_total 3", "https://felix-0.felix-brokers.shop.svc:5001/v1/cluster", "orders/default: 12 records", "certificate 1a2b expires",
		"system:serviceaccount:shop:slow", "10.0.0.9:4711", "secret:\n  defaultMode: 288\n  secretName: felix-server-tls",
		"automountServiceAccountToken: false", "token_file: /var/run/secrets/felix/token", "serviceAccountToken:\n  path: token", "authorization-mode=Node,RBAC",
		"audience: felix.dev/shop/felix", "key_id=1", "shop/default/tokens: 3",
	} {
		if got := RedactText(text); got != text {
			t.Errorf("%q has no secret: %q", text, got)
		}
	}
}

func TestRedactPodSpec(t *testing.T) {
	env := []corev1.EnvVar{{Name: "DB_PASSWORD", Value: "s3cr3t"}, {Name: "GPG_PASSPHRASE", Value: "s3cr3t"}, {Name: "TOKEN_FILE", Value: "/token"}, {Name: "URL", Value: "https://a:s3cr3t@b/"}}
	args := []string{"run", "--api-token", "s3cr3t", "--token-file", "/token", "-v"}
	spec := corev1.PodSpec{
		InitContainers: []corev1.Container{{Env: slices.Clone(env)}}, Containers: []corev1.Container{{Command: slices.Clone(args), Args: slices.Clone(args)}},
		EphemeralContainers: []corev1.EphemeralContainer{{EphemeralContainerCommon: corev1.EphemeralContainerCommon{Env: slices.Clone(env), Args: slices.Clone(args)}}},
	}
	RedactPodSpec(&spec)
	text, err := json.Marshal(spec)
	if err != nil || strings.Contains(string(text), "s3cr3t") || strings.Count(string(text), `"/token"`) != 5 {
		t.Errorf("%s, %v", text, err)
	}
}

func TestBytes(t *testing.T) {
	for n, want := range map[float64]string{0: "0 B", 1023: "1023 B", 1536: "1.5 KiB", 1 << 30: "1 GiB", 1 << 60: "1 EiB"} {
		if got := term.Bytes(n); got != want {
			t.Errorf("%v: %q, want %q", n, got, want)
		}
	}
}
