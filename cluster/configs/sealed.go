package configs

import (
	"crypto/ecdh"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"golang.org/x/crypto/nacl/box"
)

// Every node stores the whole metadata, and so the dynamic settings of all brokers. The controller therefore seals a broker's
// secrets with a public key from its registration. Only that broker has the private key.

// sealedPrefix begins a sealed value. An anonymous NaCl box follows, in base64.
const sealedPrefix = "sealed.box:"

// IsSecret reports whether a broker setting is a secret. Trusted certificates are not: a removed CA must stay removed even if
// the secrets are lost.
func IsSecret(key, value string) bool {
	public := strings.HasSuffix(key, ".ssl.truststore.certificates") && value != "" && !strings.Contains(value, "PRIVATE KEY")
	return MayBeSecret(key) && !public
}

// Seal encrypts a value for the broker with a public key.
func Seal(value string, public *[32]byte, random io.Reader) (string, error) {
	sealed, err := box.SealAnonymous(nil, []byte(value), public, random)
	return sealedPrefix + base64.StdEncoding.EncodeToString(sealed), err
}

// IsSealed reports whether the value of a broker setting is a result of Seal.
func IsSealed(key, value string) bool {
	return MayBeSecret(key) && strings.HasPrefix(value, sealedPrefix)
}

// UseKey gives l the broker's X25519 key. Call it before the broker registers.
func (l *Live) UseKey(key *ecdh.PrivateKey) { l.key.Store(key) }

// PublicKey returns the key with which this broker's secrets are sealed, or nil.
func (l *Live) PublicKey() *[32]byte {
	if key := l.key.Load(); key != nil {
		return (*[32]byte)(key.PublicKey().Bytes())
	}
	return nil
}

// unseal returns settings with the sealed secrets opened, and without those that were sealed with another key.
func (l *Live) unseal(settings map[string]string) (opened map[string]string, lost []string) {
	opened = maps.Clone(settings)
	for _, name := range sortedKeys(settings) {
		if !IsSealed(name, settings[name]) {
			continue
		}
		if value, ok := l.open(strings.TrimPrefix(settings[name], sealedPrefix)); ok {
			opened[name] = string(value)
		} else {
			delete(opened, name)
			lost = append(lost, name)
		}
	}
	return opened, lost
}

func (l *Live) open(text string) (value []byte, ok bool) {
	sealed, err := base64.StdEncoding.DecodeString(text)
	key := l.key.Load()
	if err != nil || key == nil {
		return nil, false
	}
	return box.OpenAnonymous(nil, sealed, l.PublicKey(), (*[32]byte)(key.Bytes()))
}

// SecretWarnings describes the secrets among this broker's stored dynamic settings that it cannot open, or that all nodes can read.
func (l *Live) SecretWarnings(own map[string]string) (warnings []string) {
	if _, lost := l.unseal(own); len(lost) > 0 {
		warnings = append(warnings, fmt.Sprintf("it cannot read its dynamic settings %s, whose key was on a lost disk: set them again, "+
			"or unset them", strings.Join(lost, ", ")))
	}
	plain := slices.DeleteFunc(sortedKeys(own), func(key string) bool {
		_, known := dynamicDef(foldListener(key))
		return !known || !IsSecret(key, own[key]) || strings.HasPrefix(own[key], sealedPrefix)
	})
	if len(plain) > 0 {
		warnings = append(warnings, fmt.Sprintf("all nodes can read its dynamic settings %s: replace them",
			strings.Join(plain, ", ")))
	}
	return warnings
}
