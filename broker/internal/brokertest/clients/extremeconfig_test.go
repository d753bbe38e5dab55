package clients

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// extremeValues are tried in each setting of their type. The numbers become zero, negative or too large for memory
// when a broker divides, multiplies or allocates them.
var extremeValues = []any{
	int64(math.MinInt64), int64(-1), int64(1), int64(1 << 31), int64(1 << 40), int64(1 << 62), int64(math.MaxInt64),
	"\xff\x00", strings.Repeat("x", 1<<16+1),
}

// extremeStepTimeout ends an operation that a setting prevents.
const extremeStepTimeout = 250 * time.Millisecond

// A broker rejects an extreme setting or runs with it, but never crashes. Small values may make its operations fail.
//
// The usual run gives each number to all settings that accept it at once. One setting can hide another that way, so the
// soak also tries each setting alone. The test uses real time, because simulated time never passes a timer of 1 ns.
func TestExtremeSettingsDoNotCrash(t *testing.T) {
	for _, mode := range []string{"standalone", "relay", "member"} {
		t.Run(mode, func(t *testing.T) {
			c, n := addNodeWithAllSections(t, mode)
			n.Start()
			if err := exerciseNode(t, c, n, testkit.Timeout); err != nil {
				t.Fatalf("use a broker with ordinary settings: got %v, want no error", err)
			}
			n.Kill()
			for _, value := range extremeValues {
				if _, isNumber := value.(int64); isNumber {
					tryExtremeValue(t, mode, "", value)
				}
				for _, s := range settingsOf("", reflect.ValueOf(&n.Config).Elem()) {
					undo, valid := s.set(&n.Config, value)
					undo()
					if valid && testkit.Cases(0, 1) == 1 && s.appliesTo(mode) {
						tryExtremeValue(t, mode, s.key, value)
					}
				}
			}
		})
	}
}

// tryExtremeValue runs a broker with the value in the setting that key names, or in all settings if key is empty.
func tryExtremeValue(t *testing.T, mode, key string, value any) {
	t.Run(fmt.Sprintf("%s=%.20q", key, fmt.Sprint(value)), func(t *testing.T) {
		t.Parallel()
		c, n := addNodeWithAllSections(t, mode)
		settings := settingsOf("", reflect.ValueOf(&n.Config).Elem())
		for range 3 { // a limit may be valid only after the limits above or below it have changed
			for _, s := range settings {
				selected := s.key == key || key == "" && !s.delaysStart()
				if !selected {
					continue
				}
				if undo, valid := s.set(&n.Config, value); !valid {
					undo()
				}
			}
		}
		number, _ := value.(int64)
		if key == "" && number > 1 { // generous limits must not stop a broker from working
			n.Start()
			if err := exerciseNode(t, c, n, testkit.Timeout); err != nil {
				t.Errorf("use a broker with every limit at %d: got %v, want no error", value, err)
			}
			return
		}
		if err := n.TryStart(8 * extremeStepTimeout); err != nil {
			t.Logf("start: %.300v", err)
			return
		}
		err := exerciseNode(t, c, n, extremeStepTimeout)
		t.Logf("exit: %.300v; use: %.300v", n.Err(), err)
	})
}

// setting is a number or text in a broker's configuration file.
type setting struct {
	key   string
	field reflect.Value
}

func settingsOf(key string, v reflect.Value) (settings []setting) {
	if v.Kind() == reflect.Pointer && !v.IsNil() {
		v = v.Elem()
	}
	switch key {
	case "relay.pool_srv", "auth.kubernetes.api_server": // resolved outside the simulated network
		return nil
	case "disk_reserve_bytes": // a simulated disk would store the reserve in memory
		return nil
	}
	if v.CanInt() || v.CanUint() || v.Kind() == reflect.String {
		return []setting{{key, v}}
	}
	if v.Kind() != reflect.Struct {
		return nil
	}
	for field, value := range v.Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if name != "" && name != "-" {
			settings = append(settings, settingsOf(strings.TrimPrefix(key+"."+name, "."), value)...)
		}
	}
	return settings
}

// set stores value in the setting, which belongs to cfg. It reports whether the types match and cfg is valid.
func (s setting) set(cfg *broker.Config, value any) (undo func(), valid bool) {
	if _, isText := value.(string); isText != (s.field.Kind() == reflect.String) {
		return func() {}, false
	}
	old := reflect.ValueOf(s.field.Interface())
	s.field.Set(reflect.ValueOf(value).Convert(s.field.Type()))
	return func() { s.field.Set(old) }, cfg.Validate() == nil
}

// appliesTo reports whether the setting is tried alone in a mode. A standalone broker covers the common sections.
func (s setting) appliesTo(mode string) bool {
	section, _, _ := strings.Cut(s.key, ".")
	switch section {
	case "cluster", "relay", "streams", "node_id":
		return true
	}
	return mode == "standalone"
}

// delaysStart reports whether a large value postpones the first election, so that no other setting would be used.
func (s setting) delaysStart() bool { return s.key == "cluster.heartbeat" }

func addNodeWithAllSections(t *testing.T, mode string) (*simcluster.Cluster, *simcluster.Node) {
	t.Helper()
	c := simcluster.New(t, 1)
	apiServer := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(apiServer.Close)
	sections := func(cfg *broker.Config) {
		cfg.HTTP = &broker.HTTP{Listen: c.Net.FreeAddr(mode), Plaintext: true}
		simcluster.WithKafka(cfg)
		cfg.Auth.Kubernetes = &broker.Kubernetes{Audience: "felix", APIServer: apiServer.URL}
		cfg.Egress.MaxFlushDelay = new(broker.Duration(time.Microsecond))
		cfg.Streams.Fsync = "Interval"
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	switch mode {
	case "relay":
		core := c.AddStandalone("core").Start()
		brokertest.CreateStream(t, core, admin.StreamSpec{Name: brokertest.Named("s")})
		return c, c.AddRelay(mode, []*simcluster.Node{core}, sections)
	case "member":
		return c, c.Add(mode, sections, func(cfg *broker.Config) {
			cfg.Cluster.Groups, cfg.Cluster.DefaultDurability = 1, "Quorum"
			cfg.Cluster.Heartbeat = broker.Duration(100 * time.Millisecond)
		})
	}
	return c, c.AddStandalone(mode, sections)
}

// exerciseNode writes and reads a stream over each protocol, and reads the metrics. It continues after an error.
func exerciseNode(t *testing.T, c *simcluster.Cluster, n *simcluster.Node, timeout time.Duration) error {
	var errs []error
	step := func(name string, do func(context.Context) error) {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		if err := do(ctx); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", name, err))
		}
	}
	if n.Config.Relay == nil {
		step("create", func(ctx context.Context) error {
			_, _, err := n.Admin().CreateStream(ctx, admin.StreamSpec{Name: brokertest.Named("s")}, "")
			return err
		})
	}
	for _, transport := range []client.Transport{client.TransportTCP, client.TransportQUIC} {
		cfg := c.ClientConfig(n)
		cfg.Transport = transport
		step(string(transport), func(ctx context.Context) error { return exerciseNativeProtocol(ctx, cfg) })
	}
	step("Kafka", func(ctx context.Context) error { return exerciseKafka(ctx, c, n) })
	for _, url := range []string{
		"http://" + n.Config.HTTP.Listen + "/v1/streams/dev/default/s/events?from=earliest",
		"http://" + n.Config.Admin.Listen + "/metrics",
	} {
		step(url, func(ctx context.Context) error { return readFirstByte(ctx, c, url) })
	}
	return errors.Join(errs...)
}

func exerciseNativeProtocol(ctx context.Context, cfg client.Config) error {
	cl, err := client.Dial(ctx, cfg)
	if err != nil {
		return err
	}
	defer func() { _ = cl.Close() }()
	stream := brokertest.StreamOf("s")
	sub, err := cl.Subscribe(ctx, stream, client.SubscribeConfig{Start: client.Earliest()})
	if err != nil {
		return err
	}
	for _, size := range []int{1, 70 << 10} {
		if _, err := cl.Publish(ctx, stream, client.Message{Payload: make([]byte, size)}); err != nil {
			return err
		}
		if _, err := sub.Next(ctx); err != nil {
			return err
		}
	}
	return nil
}

func exerciseKafka(ctx context.Context, c *simcluster.Cluster, n *simcluster.Node) error {
	cl, err := kgo.NewClient(
		kgo.SeedBrokers(n.Config.Kafka.Listen), kgo.Dialer(c.Net.Host(simcluster.ClientHost).DialContext),
		kgo.SASL(plain.Auth{User: simcluster.Tenant, Pass: c.Token}.AsMechanism()), kgo.ConsumeTopics("s"), kgo.DisableClientMetrics(),
	)
	if err != nil {
		return err
	}
	defer cl.Close()
	return cl.PollFetches(ctx).Err()
}

func readFirstByte(ctx context.Context, c *simcluster.Cluster, url string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+c.Token)
	res, err := c.HTTP().Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return errors.New(res.Status)
	}
	_, err = io.ReadFull(res.Body, make([]byte, 1))
	return err
}
