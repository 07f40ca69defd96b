package certificates

import (
	"bytes"
	"strings"

	"github.com/pavlo-v-chernykh/keystore-go/v4"

	"kserver/security/certificates/pkcs"
)

// jksPassword encodes a password for the JKS library, which treats each byte as one Java character.
func jksPassword(password string) []byte {
	var latin1 []byte
	for _, r := range password {
		if r > 0xff {
			return []byte(password)
		}
		latin1 = append(latin1, byte(r))
	}
	return latin1
}

func isWrongDigest(err error) bool {
	return err != nil && strings.Contains(err.Error(), "invalid digest")
}

// openJKS reads a JKS store. Like Java, it skips the integrity check if there is no password.
func openJKS(data []byte, password string) (keystore.KeyStore, error) {
	store := keystore.New(keystore.WithOrderedAliases(), keystore.WithCaseExactAliases())
	err := store.Load(bytes.NewReader(data), jksPassword(password))
	switch {
	case !isWrongDigest(err):
		return store, err
	case password == "":
		return store, nil // the digest comes last in the file, so all entries were read
	}
	return store, pkcs.ErrPassword
}

func jksEntries(data []byte, password, keyPassword string) (entries []entry, err error) {
	store, err := openJKS(data, password)
	if err != nil {
		return nil, err
	}
	for _, alias := range store.Aliases() {
		if !store.IsPrivateKeyEntry(alias) {
			continue
		}
		found, err := store.GetPrivateKeyEntry(alias, jksPassword(keyPassword))
		if isWrongDigest(err) {
			err = pkcs.ErrPassword
		}
		var certificates [][]byte
		for _, c := range found.CertificateChain {
			certificates = append(certificates, c.Content)
		}
		entries = append(entries, newEntry(alias, found.PrivateKey, err, certificates))
	}
	return entries, nil
}

// jksTrust returns the certificates that Java trusts: the trusted entries, and each private key's
// own certificate, but not the rest of its chain.
func jksTrust(data []byte, password string) (trusted [][]byte, err error) {
	store, err := openJKS(data, password)
	if err != nil {
		return nil, err
	}
	for _, alias := range store.Aliases() {
		if e, err := store.GetTrustedCertificateEntry(alias); err == nil {
			trusted = append(trusted, e.Certificate.Content)
		} else if chain, err := store.GetPrivateKeyEntryCertificateChain(alias); err == nil && len(chain) > 0 {
			trusted = append(trusted, chain[0].Content)
		}
	}
	return trusted, nil
}
