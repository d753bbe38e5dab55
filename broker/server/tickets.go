package server

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"slices"
	"sync/atomic"
	"time"
)

const (
	// ticketKeyPeriod is how long one key encrypts new session tickets.
	ticketKeyPeriod = 24 * time.Hour
	// oldTicketKeys is how many earlier keys still decrypt tickets. A client receives one ticket per connection, so its
	// ticket is as old as the connection that it lost. TLS limits a ticket's lifetime to seven days.
	oldTicketKeys = 6
)

// SecretOf returns a Config.SessionSecret that is derived from the current certificates and their private keys. Only a
// holder of all the keys can compute it, and it changes when any certificate is replaced. Nil arguments are ignored.
func SecretOf(files ...*CertificateFiles) func() []byte {
	type derived struct {
		pairs  []*tls.Certificate
		secret []byte
	}
	var last atomic.Pointer[derived]
	return func() []byte {
		var pairs []*tls.Certificate
		for _, f := range files {
			if f != nil {
				pairs = append(pairs, f.pair.Get())
			}
		}
		d := last.Load()
		if d == nil || !slices.Equal(d.pairs, pairs) {
			d = &derived{pairs, hashKeyPairs(pairs)}
			last.Store(d)
		}
		return d.secret
	}
}

// hashKeyPairs returns a hash of the private keys and leaf certificates, or nil if there is none or a key cannot be
// encoded.
func hashKeyPairs(pairs []*tls.Certificate) (secret []byte) {
	for _, pair := range pairs {
		key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
		if err != nil {
			return nil
		}
		mac := hmac.New(sha256.New, []byte("felix session secret"))
		mac.Write(slices.Concat(secret, key, pair.Leaf.Raw))
		secret = mac.Sum(nil)
	}
	return secret
}

// ticketKeys returns the session ticket keys for a period. The first key encrypts. The key of the next period is
// included for tickets from a server whose clock is ahead.
func ticketKeys(secret []byte, period int64) [][32]byte {
	derive := func(period int64) [32]byte {
		mac := hmac.New(sha256.New, secret)
		mac.Write(binary.BigEndian.AppendUint64([]byte("felix session ticket key"), uint64(period)))
		return [32]byte(mac.Sum(nil))
	}
	var keys [][32]byte
	for age := range int64(oldTicketKeys + 1) {
		keys = append(keys, derive(period-age))
	}
	return append(keys, derive(period+1))
}

// ticketConfig adds the current session ticket keys to a TLS configuration. It is safe for concurrent use.
type ticketConfig struct {
	base   *tls.Config
	secret func() []byte // Config.SessionSecret
	last   atomic.Pointer[keyedConfig]
}

type keyedConfig struct {
	config *tls.Config
	secret []byte
	period int64
}

// at returns the configuration for a handshake at the given time, which the caller must not modify. Without a secret,
// crypto/tls uses random keys that end with the process.
func (t *ticketConfig) at(now time.Time) *tls.Config {
	if t.secret == nil {
		return t.base
	}
	secret, period := t.secret(), now.Unix()/int64(ticketKeyPeriod/time.Second)
	if len(secret) == 0 {
		return t.base
	}
	k := t.last.Load()
	if k == nil || k.period != period || !bytes.Equal(k.secret, secret) {
		k = &keyedConfig{config: t.base.Clone(), secret: bytes.Clone(secret), period: period}
		k.config.SetSessionTicketKeys(ticketKeys(secret, period))
		t.last.Store(k)
	}
	return k.config
}
