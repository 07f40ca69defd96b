package kerberos

import (
	"cmp"
	"slices"
	"strings"

	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/keytab"
)

// aesTypes are the encryption types that a session's key may have.
var aesTypes = []int32{
	etypeID.AES256_CTS_HMAC_SHA1_96, etypeID.AES128_CTS_HMAC_SHA1_96,
	etypeID.AES256_CTS_HMAC_SHA384_192, etypeID.AES128_CTS_HMAC_SHA256_128,
}

// parseKeyTypes parses a line of krb5.conf such as "default_tkt_enctypes = DEFAULT -rc4", as MIT Kerberos does; the library knows
// neither families nor signs. Unsupported types are skipped. An empty line means DEFAULT, and one without a supported type AES.
func parseKeyTypes(line string) (types []int32) {
	_, list, _ := strings.Cut(strings.ToLower(line), "=")
	for word := range strings.FieldsSeq(strings.ReplaceAll(cmp.Or(list, "default"), ",", " ")) {
		for _, t := range keyTypesNamed(strings.TrimLeft(word, "+-")) {
			if word[0] == '-' {
				types = slices.DeleteFunc(types, func(other int32) bool { return other == t })
			} else if t != 0 && !slices.Contains(types, t) {
				types = append(types, t)
			}
		}
	}
	if len(types) == 0 {
		return aesTypes
	}
	return types
}

func keyTypesNamed(name string) []int32 {
	switch name {
	case "default":
		return append(slices.Clone(aesTypes), etypeID.DES3_CBC_SHA1_KD, etypeID.RC4_HMAC)
	case "aes":
		return aesTypes
	case "rc4":
		return []int32{etypeID.RC4_HMAC}
	case "des3", "des3-cbc-sha1", "des3-hmac-sha1":
		return []int32{etypeID.DES3_CBC_SHA1_KD}
	}
	return []int32{etypeID.EtypeSupported(name)}
}

// preferring returns types with the preferred ones first. A KDC uses the first type of a request for which it has a key.
func preferring(types, preferred []int32) []int32 {
	var first, others []int32
	for _, t := range types {
		if slices.Contains(preferred, t) {
			first = append(first, t)
		} else {
			others = append(others, t)
		}
	}
	return append(first, others...)
}

// newestKeyTypes returns the types of the keys with the highest version.
func newestKeyTypes(keys *keytab.Keytab) []int32 {
	byVersion, newest := make(map[uint32][]int32), uint32(0)
	for _, e := range keys.Entries {
		byVersion[e.KVNO], newest = append(byVersion[e.KVNO], e.Key.KeyType), max(newest, e.KVNO)
	}
	return byVersion[newest]
}
