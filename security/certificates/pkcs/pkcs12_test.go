package pkcs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"os"
	"testing"

	"software.sslmate.com/src/go-pkcs12"

	"kserver/security/certificates/certificatestest"
)

// TestKeySchemes decrypts one key that openssl has encrypted in each scheme.
func TestKeySchemes(t *testing.T) {
	text, err := os.ReadFile("../testdata/schemes.pem")
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		n++
		der, err := DecryptKey(block.Bytes, "key secret")
		if err == nil {
			_, err = x509.ParsePKCS8PrivateKey(der)
		}
		if err != nil {
			t.Errorf("key %d: %v", n, err)
		}
		if _, err := DecryptKey(block.Bytes, "wrong"); !errors.Is(err, ErrPassword) {
			t.Errorf("key %d with a wrong password: %v", n, err)
		}
	}
	if n != 13 {
		t.Errorf("%d keys", n)
	}
}

// TestCostlyScrypt checks that a small N does not permit a large r or p, which cost memory and time too.
func TestCostlyScrypt(t *testing.T) {
	type parameters struct {
		Salt    []byte
		N, R, P int
	}
	for _, p := range []parameters{{N: 1 << 22, R: 8, P: 1}, {N: 2, R: 1 << 12, P: 1}, {N: 2, R: 1, P: 1 << 12}} {
		der, _ := asn1.Marshal(p)
		kdf := pkix.AlgorithmIdentifier{Algorithm: []int{1, 3, 6, 1, 4, 1, 11591, 4, 11}, Parameters: asn1.RawValue{FullBytes: der}}
		if _, err := deriveKey(kdf, "", 32); !errors.Is(err, errMalformed) {
			t.Errorf("%+v: %v", p, err)
		}
	}
}

// encoded returns files of another implementation, with their passwords.
func encoded(t testing.TB) (files map[string]string, leaf []byte) {
	issued := certificatestest.New(t, "Ours").Issue(t, "broker", nil)
	pair, err := tls.X509KeyPair([]byte(issued.Certificate), []byte(issued.Key))
	if err != nil {
		t.Fatal(err)
	}
	files = make(map[string]string)
	for encoder, password := range map[*pkcs12.Encoder]string{
		pkcs12.LegacyRC2: "a password that is longer than one block of SHA-1", pkcs12.LegacyDES: "", pkcs12.Passwordless: "",
		pkcs12.Modern2023: "päss", pkcs12.Modern2026: "PBMAC1",
	} {
		data, err := encoder.WithIterations(2).Encode(pair.PrivateKey, pair.Leaf, nil, password)
		if err != nil {
			t.Fatal(err)
		}
		files[string(data)] = password
	}
	return files, pair.Leaf.Raw
}

func TestReadStore(t *testing.T) {
	files, leaf := encoded(t)
	for file, password := range files {
		store, err := ReadStore([]byte(file), password)
		if err != nil {
			t.Fatalf("%q: %v", password, err)
		}
		if _, err := store.Keys[0].Decrypt(password); err != nil || !bytes.Equal(store.Certificates[0].DER, leaf) {
			t.Errorf("%q: the contents differ: %v", password, err)
		}
		damaged := []byte(file)
		damaged[len(damaged)-200]++ // in the key, which ReadStore does not decrypt
		if _, err := ReadStore(damaged, password); password != "" && !errors.Is(err, ErrPassword) {
			t.Errorf("%q: a damaged file: %v", password, err)
		}
	}
}

func FuzzReadStore(f *testing.F) {
	files, _ := encoded(f)
	for file, password := range files {
		f.Add([]byte(file), password)
	}
	f.Fuzz(func(_ *testing.T, data []byte, password string) {
		if store, err := ReadStore(data, password); err == nil {
			for _, key := range store.Keys {
				_, _ = key.Decrypt(password)
			}
		}
	})
}
