package pkcs

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/des"
	"crypto/md5"
	"crypto/rc4"
	"crypto/sha1"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
)

// ErrPassword means that decryption or the integrity check failed.
var ErrPassword = errors.New("the password is wrong, or the file is damaged")

const (
	oidMD5AndDES = "1.2.840.113549.1.5.3"
	oidPBES2     = "1.2.840.113549.1.5.13"
)

// blockCipher is a cipher that is used in CBC mode.
type blockCipher struct {
	keyBytes int
	create   func(key []byte) (cipher.Block, error)
}

// pkcs12Ciphers are the ciphers of the schemes in RFC 7292, appendix C. A nil create means RC4.
var pkcs12Ciphers = map[string]blockCipher{
	"1.2.840.113549.1.12.1.1": {16, nil},
	"1.2.840.113549.1.12.1.2": {5, nil},
	"1.2.840.113549.1.12.1.3": {24, des.NewTripleDESCipher},
	"1.2.840.113549.1.12.1.5": {16, newRC2},
	"1.2.840.113549.1.12.1.6": {5, newRC2},
}

var pbes2Ciphers = map[string]blockCipher{
	"1.2.840.113549.3.7":      {24, des.NewTripleDESCipher},
	"2.16.840.1.101.3.4.1.2":  {16, aes.NewCipher},
	"2.16.840.1.101.3.4.1.22": {24, aes.NewCipher},
	"2.16.840.1.101.3.4.1.42": {32, aes.NewCipher},
}

// DecryptKey returns the PrivateKeyInfo in an EncryptedPrivateKeyInfo.
func DecryptKey(der []byte, password string) ([]byte, error) {
	var info struct {
		Algorithm pkix.AlgorithmIdentifier
		Data      []byte
	}
	if err := unmarshal(der, &info); err != nil {
		return nil, err
	}
	return decrypt(info.Algorithm, info.Data, password)
}

// decrypt returns the DER sequence that is encrypted in data.
func decrypt(scheme pkix.AlgorithmIdentifier, data []byte, password string) ([]byte, error) {
	for _, bmp := range bmpForms(password) {
		plain, err := decryptAs(scheme, data, password, bmp)
		if err != nil && !errors.Is(err, ErrPassword) {
			return nil, err
		}
		// Check the structure too: a wrong password can give valid padding, and RC4 has no padding.
		var sequence []asn1.RawValue
		if rest, err := asn1.Unmarshal(plain, &sequence); err == nil && len(rest) == 0 {
			return plain, nil
		}
	}
	return nil, ErrPassword
}

func decryptAs(scheme pkix.AlgorithmIdentifier, data []byte, password string, bmp []byte) ([]byte, error) {
	oid := scheme.Algorithm.String()
	if oid == oidPBES2 {
		return decryptPBES2(scheme.Parameters.FullBytes, data, password)
	}
	c, known := pkcs12Ciphers[oid]
	if !known && oid != oidMD5AndDES {
		return nil, unsupported(scheme)
	}
	var p struct {
		Salt       []byte
		Iterations int
	}
	if err := unmarshal(scheme.Parameters.FullBytes, &p); err != nil {
		return nil, err
	}
	if err := checkIterations(p.Iterations); err != nil {
		return nil, err
	}
	if oid == oidMD5AndDES { // PBKDF1, RFC 8018, section 5.1
		sum := md5.Sum(append([]byte(password), p.Salt...))
		for range p.Iterations - 1 {
			sum = md5.Sum(sum[:])
		}
		return decryptCBC(des.NewCipher, sum[:8], sum[8:], data)
	}
	key := pkcs12KDF(sha1.New, forKey, bmp, p.Salt, p.Iterations, c.keyBytes)
	if c.create != nil {
		return decryptCBC(c.create, key, pkcs12KDF(sha1.New, forIV, bmp, p.Salt, p.Iterations, des.BlockSize), data)
	}
	stream, err := rc4.NewCipher(key)
	if err != nil {
		return nil, err
	}
	plain := make([]byte, len(data))
	stream.XORKeyStream(plain, data)
	return plain, nil
}

// decryptPBES2 follows RFC 8018, section 6.2.
func decryptPBES2(parameters, data []byte, password string) ([]byte, error) {
	var p struct{ KDF, Cipher pkix.AlgorithmIdentifier }
	if err := unmarshal(parameters, &p); err != nil {
		return nil, err
	}
	c, known := pbes2Ciphers[p.Cipher.Algorithm.String()]
	if !known {
		return nil, unsupported(p.Cipher)
	}
	key, err := deriveKey(p.KDF, password, c.keyBytes)
	if err != nil {
		return nil, err
	}
	return decryptCBC(c.create, key, p.Cipher.Parameters.Bytes, data)
}

func decryptCBC(create func([]byte) (cipher.Block, error), key, iv, data []byte) ([]byte, error) {
	block, err := create(key)
	if err != nil {
		return nil, err
	}
	size := block.BlockSize()
	if len(iv) != size || len(data) == 0 || len(data)%size != 0 {
		return nil, errMalformed
	}
	plain := make([]byte, len(data))
	cipher.NewCBCDecrypter(block, iv).CryptBlocks(plain, data)
	padding := plain[len(plain)-1]
	plain, padded := bytes.CutSuffix(plain, bytes.Repeat([]byte{padding}, int(padding)))
	if !padded || padding == 0 || int(padding) > size {
		return nil, ErrPassword
	}
	return plain, nil
}

var errMalformed = errors.New("the file is damaged, or not in DER encoding")

// unmarshal replaces the errors of encoding/asn1, which are of no use to an operator.
func unmarshal(der []byte, out any) error {
	if _, err := asn1.Unmarshal(der, out); err != nil {
		return errMalformed
	}
	return nil
}

func unsupported(a pkix.AlgorithmIdentifier) error {
	return fmt.Errorf("the algorithm %s is not supported; write the file again with the defaults of openssl 3 or keytool", a.Algorithm)
}
