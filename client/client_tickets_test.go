package client

import (
	"crypto/tls"
	"testing"
)

func TestTicketSurvivesAFewFailedHandshakes(t *testing.T) {
	cache := tlsConfig(nil).ClientSessionCache
	cache.Put("broker", &tls.ClientSessionState{})
	for failures := 1; failures <= maxTicketFailures; failures++ {
		cache.Put("broker", nil)
		if _, ok := cache.Get("broker"); ok != (failures < maxTicketFailures) {
			t.Errorf("after %d failures, the ticket is present: %v", failures, ok)
		}
	}
}
