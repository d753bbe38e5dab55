package settings

import (
	"felix.dev/felix/client"
	"felix.dev/felix/internal/text/parse"
)

// ParseTransport returns the transport that text names. Unknown text is returned unchanged, for Validate to reject.
func ParseTransport(text string) client.Transport {
	name, err := parse.Enum(text,
		string(client.TransportAuto), string(client.TransportPreferTCP), string(client.TransportQUIC), string(client.TransportTCP))
	if err == nil {
		return client.Transport(name)
	}
	return client.Transport(text)
}
