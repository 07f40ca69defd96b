// Package pkcs reads the two password-protected containers of Java's key stores: encrypted private
// keys (PKCS #8, RFC 5958) and PKCS #12 files (RFC 7292). It only decrypts, and returns keys and
// certificates as DER.
//
// The Go libraries for these formats return one key with its chain, or trusted certificates, and
// refuse files with both, with several keys, or with a separate key password. Java reads all of
// those. Hashes, ciphers and key derivations are Go's, except two that it does not export: RC2 and
// the key derivation of RFC 7292.
//
// The input is the operator's own files. The package is not meant for data from the network: its
// errors and its timing tell bad padding from bad contents.
package pkcs
