package sasl

import (
	"crypto/hmac"
	"crypto/sha512"
	"encoding/base64"
)

// TokenHMAC returns the HMAC of a delegation token's id, which only holders of the secret can compute.
func TokenHMAC(secret, id string) []byte {
	mac := hmac.New(sha512.New, []byte(secret))
	mac.Write([]byte(id))
	return mac.Sum(nil)
}

// TokenPassword returns the SCRAM password of a delegation token. The token id is the user name.
func TokenPassword(secret, id string) string {
	return base64.StdEncoding.EncodeToString(TokenHMAC(secret, id))
}
