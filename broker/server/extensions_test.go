package server

import (
	"testing"

	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/wire"
)

func TestBrokerNegotiatesExtensions(t *testing.T) {
	c := start(t, nil).dial()
	for name, tt := range map[string]struct {
		bits, wantBits   wire.FeaturesHi
		names, wantNames string
	}{
		"Go client 0.2.0":       {bits: 0x5F10_0018, wantBits: 0x4F00_0018},
		"Go client 0.3.0":       {bits: 0x5F31_9C18, wantBits: 0x4F21_9C18},
		"Rust client 0.7":       {bits: 0x1F, wantBits: 0x1E},
		"later base protocol":   {bits: 0xFFFF_FFFF, wantBits: 0x1E},
		"only bit 8":            {bits: 0x100 | wire.FeatureHiKeyFilter},
		"names replace bits":    {bits: 0x5F31_9C18, names: "follow", wantBits: 0x18, wantNames: "follow"},
		"names with later bits": {bits: 0xFFFF, names: "multiplex unknown proxy follow", wantBits: 0x1E, wantNames: "follow multiplex"},
	} {
		k := c.open()
		k.send(&wire.Auth{
			TenantID: testTenant, Token: "good", ClientFlags: new(allFlags),
			ClientFeatures: allFeatures | wire.FeatureExtended, ClientFeaturesHi: tt.bits, Extensions: tt.names,
		})
		if ok := service.As[*wire.AuthOK](k.message()); ok.ServerFeaturesHi != tt.wantBits || ok.Extensions != tt.wantNames {
			t.Errorf("%s: got %#x and %q, want %#x and %q", name, ok.ServerFeaturesHi, ok.Extensions, tt.wantBits, tt.wantNames)
		}
	}
}
