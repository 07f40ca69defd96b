package pkcs

import (
	"bytes"
	"cmp"
	"crypto/pbkdf2"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509/pkix"
	"encoding/binary"
	"fmt"
	"hash"
	"unicode/utf16"

	"golang.org/x/crypto/scrypt"
)

const (
	oidPBKDF2   = "1.2.840.113549.1.5.12"
	oidScrypt   = "1.3.6.1.4.1.11591.4.11"
	oidHMACSHA1 = "1.2.840.113549.2.7"
)

// Limits on the work that a damaged file can cause.
const (
	maxIterations   = 5_000_000 // as in Java
	maxScryptBytes  = 256 << 20 // total over all rounds
	maxScryptBlocks = 256       // r times p; openssl writes 8
	maxKeyBytes     = 256
)

// hashes is keyed by the OID of each hash and by the OID of its HMAC.
var hashes = map[string]func() hash.Hash{
	"1.3.14.3.2.26": sha1.New, oidHMACSHA1: sha1.New,
	"2.16.840.1.101.3.4.2.4": sha256.New224, "1.2.840.113549.2.8": sha256.New224,
	"2.16.840.1.101.3.4.2.1": sha256.New, "1.2.840.113549.2.9": sha256.New,
	"2.16.840.1.101.3.4.2.2": sha512.New384, "1.2.840.113549.2.10": sha512.New384,
	"2.16.840.1.101.3.4.2.3": sha512.New, "1.2.840.113549.2.11": sha512.New,
	"2.16.840.1.101.3.4.2.5": sha512.New512_224, "1.2.840.113549.2.12": sha512.New512_224,
	"2.16.840.1.101.3.4.2.6": sha512.New512_256, "1.2.840.113549.2.13": sha512.New512_256,
}

func checkIterations(n int) error {
	if n < 1 || n > maxIterations {
		return fmt.Errorf("the iteration count %d is not between 1 and %d", n, maxIterations)
	}
	return nil
}

// deriveKey runs PBKDF2 (RFC 8018) or scrypt (RFC 7914). If length is 0, the key length in the
// PBKDF2 parameters is used.
func deriveKey(kdf pkix.AlgorithmIdentifier, password string, length int) ([]byte, error) {
	switch kdf.Algorithm.String() {
	case oidPBKDF2:
		var p struct {
			Salt       []byte
			Iterations int
			Length     int                      `asn1:"optional"`
			PRF        pkix.AlgorithmIdentifier `asn1:"optional"`
		}
		if err := unmarshal(kdf.Parameters.FullBytes, &p); err != nil {
			return nil, err
		}
		if err := checkIterations(p.Iterations); err != nil {
			return nil, err
		}
		h, known := hashes[cmp.Or(p.PRF.Algorithm.String(), oidHMACSHA1)]
		if !known {
			return nil, unsupported(p.PRF)
		}
		if length = cmp.Or(length, p.Length); length < 1 || length > maxKeyBytes {
			return nil, errMalformed
		}
		return pbkdf2.Key(h, password, p.Salt, p.Iterations, length)
	case oidScrypt:
		var p struct {
			Salt    []byte
			N, R, P int
		}
		if err := unmarshal(kdf.Parameters.FullBytes, &p); err != nil {
			return nil, err
		}
		if min(p.N, p.R, p.P, length) < 1 || p.R > maxScryptBlocks/p.P || p.N > maxScryptBytes/128/p.R/p.P {
			return nil, errMalformed
		}
		return scrypt.Key([]byte(password), p.Salt, p.N, p.R, p.P, length)
	}
	return nil, unsupported(kdf)
}

// bmpForms encodes a password for pkcs12KDF: UTF-16 with a terminator. Programs disagree on whether
// the empty password has the terminator, so both forms are returned for it.
func bmpForms(password string) [][]byte {
	var bmp []byte
	for _, unit := range utf16.Encode([]rune(password + "\x00")) {
		bmp = binary.BigEndian.AppendUint16(bmp, unit)
	}
	if password == "" {
		return [][]byte{bmp, nil}
	}
	return [][]byte{bmp}
}

// The purpose IDs for pkcs12KDF, which select the kind of key to derive.
const (
	forKey = 1
	forIV  = 2
	forMAC = 3
)

// pkcs12KDF is the key derivation of RFC 7292, appendix B.2.
func pkcs12KDF(newHash func() hash.Hash, purpose byte, bmp, salt []byte, iterations, length int) []byte {
	h := newHash()
	size := h.BlockSize()
	fillBlocks := func(pattern []byte) []byte {
		out := make([]byte, (len(pattern)+size-1)/size*size)
		for i := range out {
			out[i] = pattern[i%len(pattern)]
		}
		return out
	}
	input := append(fillBlocks(salt), fillBlocks(bmp)...)
	var out []byte
	for len(out) < length {
		sum := append(bytes.Repeat([]byte{purpose}, size), input...)
		for range iterations {
			h.Reset()
			h.Write(sum)
			sum = h.Sum(sum[:0])
		}
		out = append(out, sum...)
		// Add the sum and 1 to each block of the input, as big-endian numbers.
		addend := fillBlocks(sum)
		for start := 0; start < len(input); start += size {
			for i, carry := size-1, 1; i >= 0; i-- {
				carry += int(input[start+i]) + int(addend[i])
				input[start+i], carry = byte(carry), carry>>8
			}
		}
	}
	return out[:length]
}
