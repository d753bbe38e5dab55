package client

import (
	"testing"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client/internal/fakebroker"
	"felix.dev/felix/internal/testkit"
)

func TestClientNegotiatesExtensions(t *testing.T) {
	for name, tt := range map[string]struct {
		bits, want wire.FeaturesHi
		names      string
	}{
		"released broker":     {bits: wire.FeatureHiKeyFilter, want: wire.FeatureHiKeyFilter},
		"current broker":      {bits: 0x8, names: "key_filter", want: 0x8 | wire.FeatureHiKeyFilter},
		"later base protocol": {bits: 0xFFFF, want: 0x1F},
	} {
		t.Run(name, func(t *testing.T) {
			b := startBroker(t, fakebroker.Config{Hooks: fakebroker.Hooks{Auth: func(m *wire.Auth) wire.Message {
				if want := m.ClientFeaturesHi.ExtensionNames(); m.Extensions != want || m.Offer().FeaturesHi != offeredFeaturesHi {
					t.Errorf("offer: got %#x and %q, want %#x and %q", m.ClientFeaturesHi, m.Extensions, offeredFeaturesHi, want)
				}
				return &wire.AuthOK{ServerFlags: wire.StandaloneFlags, ServerFeatures: wire.FeatureExtended, ServerFeaturesHi: tt.bits, Extensions: tt.names}
			}}})
			cn, err := dial(t, configFor(b)).pool.Get(testContext(t), "", false)
			testkit.Must(t, err)
			if cn.featuresHi != tt.want {
				t.Errorf("negotiated features: got %#x, want %#x", cn.featuresHi, tt.want)
			}
		})
	}
}
