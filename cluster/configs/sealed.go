package configs

import (
	"cmp"
	"crypto/ecdh"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"golang.org/x/crypto/nacl/box"

	"kserver/security/certificates"
)

// Every node stores the whole metadata, and so the dynamic settings of all brokers. The controller therefore seals a broker's
// secrets with a public key from its registration. Only that broker has the private key.

// sealedPrefix begins a sealed value. An anonymous NaCl box follows, in base64.
const sealedPrefix = "sealed.box:"

// IsSecret reports whether a broker setting is a secret. Trusted certificates are not: a removed CA must stay removed even if
// the secrets are lost. Nor are the throttles, although Kafka hides their values.
func IsSecret(key, value string) bool {
	if dynamicTable.byName[key] != nil {
		return IsSealed(key, value)
	}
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

// SettingGroup names the settings that work only together with key: those of one key store or trust store.
func SettingGroup(key string) string {
	folded := strings.Replace(strings.ToLower(key), "ssl.key.password", "ssl.keystore.password", 1)
	for _, store := range []string{"ssl.keystore.", "ssl.truststore."} {
		if listener, _, ok := strings.Cut(folded, store); ok {
			return listener + store + "*"
		}
	}
	return key
}

// withGroups returns the sorted keys of settings that are in one group with any of keys.
func withGroups(settings map[string]string, keys []string) []string {
	return slices.DeleteFunc(sortedKeys(settings), func(key string) bool {
		return !slices.ContainsFunc(keys, func(other string) bool { return SettingGroup(other) == SettingGroup(key) })
	})
}

// unseal returns settings with the sealed secrets opened. It names those that were sealed with another key, and leaves them sealed.
func (l *Live) unseal(settings map[string]string) (opened map[string]string, lost []string) {
	opened = maps.Clone(settings)
	for _, name := range sortedKeys(settings) {
		if !IsSealed(name, settings[name]) {
			continue
		}
		if value, ok := l.open(strings.TrimPrefix(settings[name], sealedPrefix)); ok {
			opened[name] = string(value)
		} else {
			lost = append(lost, name)
		}
	}
	return opened, lost
}

// overlaySealed is Broker.overlay for stored settings. A lost secret suspends its whole group, so that the others still apply.
func (l *Live) overlaySealed(shared, own map[string]string) (_ *Broker, idle []error) {
	opened, lost := l.unseal(own)
	start := *l.start
	start.suspended = make(map[string]string)
	for _, key := range withGroups(own, lost) {
		start.suspended[foldListener(key)] = own[key]
		delete(opened, key)
	}
	return start.overlay(shared, opened)
}

// markStandIns marks the stores of a listener that come from the file only because the dynamic ones are suspended.
func (b *Broker) markStandIns(listener string, cfg *certificates.Config) {
	prefix := forListener(b.values, listener).prefixes[0]
	suspended := func(key string) bool { return len(withGroups(b.suspended, []string{prefix + key})) > 0 }
	location, moved := b.suspended[prefix+"ssl.truststore.location"]
	sameFile := cfg.Trust.Location != "" && (!moved || location == cfg.Trust.Location)
	cfg.Keys.StandIn = suspended("ssl.keystore.location")
	if suspended("ssl.truststore.location") && !sameFile {
		cfg.Trust.Lost = "a secret of its trust store is lost"
	}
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
	_, lost := l.unseal(own)
	byStore := make(map[string][]string) // one sentence for all would be too long for health
	for _, key := range lost {
		byStore[SettingGroup(key)] = append(byStore[SettingGroup(key)], key)
	}
	for _, store := range slices.Sorted(maps.Keys(byStore)) {
		var names []string
		for _, key := range byStore[store] {
			_, name, _ := splitListenerKey(foldListener(key))
			names = append(names, cmp.Or(name, key))
		}
		warnings = append(warnings, fmt.Sprintf("it cannot read its dynamic %s, whose key was on a lost disk: set them again, "+
			"or use the store in its file with `kserver config unset broker %d %s`",
			strings.Join(names, ", "), l.start.NodeID, strings.Join(withGroups(own, byStore[store]), " ")))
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
