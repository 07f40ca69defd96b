package sasl

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"hash"
	"math/big"
)

// MinIterations and MaxIterations bound the iteration count, as in Kafka.
const (
	MinIterations = 4096
	MaxIterations = 16384
)

// ScramMechanism identifies a SCRAM mechanism by its hash function. The values are Kafka's codes
// (KIP-554).
type ScramMechanism int8

// The mechanisms.
const (
	SHA256 ScramMechanism = 1
	SHA512 ScramMechanism = 2
)

// ScramMechanisms lists the supported mechanisms.
var ScramMechanisms = []ScramMechanism{SHA256, SHA512}

// ScramByName returns the mechanism with this name; ok is false if it is not a SCRAM mechanism.
func ScramByName(name string) (m ScramMechanism, ok bool) {
	for _, m := range ScramMechanisms {
		if m.String() == name {
			return m, true
		}
	}
	return 0, false
}

// String returns the mechanism's name, "" for an unknown one.
func (m ScramMechanism) String() string {
	switch m {
	case SHA256:
		return ScramSHA256
	case SHA512:
		return ScramSHA512
	}
	return ""
}

func (m ScramMechanism) hash() hash.Hash {
	if m == SHA512 {
		return sha512.New()
	}
	return sha256.New()
}

// KeyBytes is the length of the mechanism's keys.
func (m ScramMechanism) KeyBytes() int { return m.hash().Size() }

func (m ScramMechanism) hmac(key []byte, text string) []byte {
	mac := hmac.New(m.hash, key)
	mac.Write([]byte(text))
	return mac.Sum(nil)
}

// ScramCredential is what a server stores for a password: enough to verify it, but not to log in.
type ScramCredential struct {
	Salt, StoredKey, ServerKey []byte
	Iterations                 int
}

// SaltedPassword derives the salted password, which a client also sends to set a credential. Like
// Kafka's clients, it does not normalize the password.
func (m ScramMechanism) SaltedPassword(password string, salt []byte, iterations int) ([]byte, error) {
	return pbkdf2.Key(m.hash, password, salt, iterations, m.KeyBytes())
}

// Credential derives the stored credential from a salted password.
func (m ScramMechanism) Credential(salted, salt []byte, iterations int) ScramCredential {
	stored := m.hash()
	stored.Write(m.hmac(salted, "Client Key"))
	return ScramCredential{Salt: salt, StoredKey: stored.Sum(nil), ServerKey: m.hmac(salted, "Server Key"), Iterations: iterations}
}

// StoredKey returns the stored key that a password would have with the salt and iterations of a credential.
func (m ScramMechanism) StoredKey(password string, like ScramCredential) ([]byte, error) {
	salted, err := m.SaltedPassword(password, like.Salt, like.Iterations)
	if err != nil {
		return nil, err
	}
	return m.Credential(salted, like.Salt, like.Iterations).StoredKey, nil
}

// NewCredential derives a credential from a password, with a new salt.
func (m ScramMechanism) NewCredential(password string, iterations int) (ScramCredential, error) {
	salt := []byte(randomText())
	salted, err := m.SaltedPassword(password, salt, iterations)
	if err != nil {
		return ScramCredential{}, err
	}
	return m.Credential(salted, salt, iterations), nil
}

// randomText returns 130 random bits in the alphabet that Kafka uses for salts and nonces.
func randomText() string {
	var b [17]byte
	_, _ = rand.Read(b[:]) // never fails
	b[0] &= 3
	return new(big.Int).SetBytes(b[:]).Text(36)
}

// Decoy returns a fake credential for a user that does not exist. It resembles model, a real user's
// credential, and is the same every time and on every broker, so that clients cannot find out which
// users exist.
func (m ScramMechanism) Decoy(model ScramCredential, user string) ScramCredential {
	secret := sha512.New()
	secret.Write(model.StoredKey)
	mac := hmac.New(sha512.New, secret.Sum(nil))
	mac.Write([]byte(m.String() + "\x00" + user))
	sum := mac.Sum(nil)
	return ScramCredential{Salt: likeSalt(model.Salt, sum), StoredKey: make([]byte, m.KeyBytes()), ServerKey: sum, Iterations: max(model.Iterations, MinIterations)}
}

// likeSalt builds a salt from random bytes, with the length and alphabet of model.
func likeSalt(model, random []byte) []byte {
	const alphabet = "0123456789abcdefghijklmnopqrstuvwxyz"
	length, text := len(model), true
	if length == 0 {
		length = 26
	}
	for _, c := range model {
		text = text && (c >= '0' && c <= '9' || c >= 'a' && c <= 'z')
	}
	salt := make([]byte, length)
	for i := range salt {
		if salt[i] = random[i%len(random)]; text {
			salt[i] = alphabet[int(salt[i])%len(alphabet)]
		}
	}
	return salt
}
