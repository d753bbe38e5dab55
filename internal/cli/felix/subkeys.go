package felix

import (
	"encoding/base64"

	"github.com/spf13/pflag"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
)

// addKeyFilterFlags defines the flags of a key filter, and returns the function that parses their values.
func addKeyFilterFlags(f *pflag.FlagSet) func() (client.KeyFilter, error) {
	names := [2]string{"key", "key-prefix"}
	var texts, encoded [2][]string
	f.StringArrayVar(&texts[0], "key", nil, "print only the records with this key; can be repeated")
	f.StringArrayVar(&texts[1], "key-prefix", nil, "print only the records whose key starts with this prefix; can be repeated")
	for i, name := range names {
		f.StringArrayVar(&encoded[i], name+"-base64", nil, "like --"+name+", for a binary value in base64")
	}
	return func() (client.KeyFilter, error) {
		for i, name := range names {
			for _, text := range encoded[i] {
				b, err := base64.StdEncoding.DecodeString(text)
				if err != nil {
					return client.KeyFilter{}, usagef("--%s-base64 %q: expected base64", name, text)
				}
				texts[i] = append(texts[i], string(b))
			}
		}
		keys, err := wire.NewKeyFilter(texts[0], texts[1])
		if err != nil {
			return keys, usagef("--key and --key-prefix: %v", err)
		}
		return keys, nil
	}
}
