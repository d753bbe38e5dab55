package dialer

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestDialsHostWithOneWorkingAddressFamily(t *testing.T) {
	const fallback = testStagger / 4
	errNotFound := errors.New("no such host")
	for name, tt := range map[string]struct {
		records   string
		aaaaDelay time.Duration
		reachable string
		want      time.Duration // on the fake clock
		wantErr   error
	}{
		"IPv4 responds":         {records: "2001:db8::1 ::ffff:192.0.2.1", reachable: "192.0.2.1:5000"},
		"IPv6 responds":         {records: "192.0.2.1 192.0.2.2 2001:db8::1", reachable: "[2001:db8::1]:5000", want: fallback},
		"IPv6 records only":     {records: "2001:db8::1", reachable: "[2001:db8::1]:5000"},
		"IPv4 records only":     {records: "192.0.2.1 192.0.2.2", reachable: "192.0.2.2:5000", want: testStagger},
		"AAAA query is dropped": {records: "192.0.2.1", aaaaDelay: time.Hour, reachable: "192.0.2.1:5000", want: fallback},
		"AAAA query is slow":    {records: "2001:db8::1", aaaaDelay: time.Second, reachable: "[2001:db8::1]:5000", want: time.Second},
		"no records":            {wantErr: errNotFound},
	} {
		lookup := func(ctx context.Context, network, _ string) (ips []netip.Addr, _ error) {
			if network != "ip4" {
				select {
				case <-time.After(tt.aaaaDelay):
				case <-ctx.Done():
					return nil, ctx.Err()
				}
			}
			for record := range strings.FieldsSeq(tt.records) {
				if ip := netip.MustParseAddr(record); network != "ip4" || ip.Unmap().Is4() {
					ips = append(ips, ip)
				}
			}
			if ips == nil {
				return nil, errNotFound
			}
			return ips, nil
		}
		dial := func(ctx context.Context, addr string) (string, error) {
			if addr != tt.reachable {
				<-ctx.Done()
			}
			return addr, ctx.Err()
		}
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				var got string
				addrs, stagger, err := Resolve(t.Context(), lookup, "broker.test:5000", testStagger)
				if err == nil {
					got, err = Race(t.Context(), addrs, stagger, dial, isFinal, func(string) {})
				}
				if took := time.Since(start); !errors.Is(err, tt.wantErr) || got != tt.reachable || took != tt.want {
					t.Errorf("got %q, %v after %v; want %q, %v after %v", got, err, took, tt.reachable, tt.wantErr, tt.want)
				}
			})
		})
	}
}
