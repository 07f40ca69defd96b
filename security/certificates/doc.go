// Package certificates converts Kafka's ssl.* settings into crypto/tls configurations for servers and
// clients, and maps the subject of a client certificate to a user name.
//
//	ssl.* settings --Read--> Config --Open--> Store --Server, Client--> *tls.Config
//	                                           ^ |
//	         key store and trust store --Watch-+ +--> log: reloads, expiring certificates
//
// Config holds the settings. Store holds the keys and certificates loaded from PEM, PKCS12 and JKS
// files. After Watch, it reloads files that change: new connections use the new certificates, and
// established connections keep theirs. A file that cannot be read, or that fails the checks for its
// Uses, is ignored, and the reason is logged. Revocation lists are reloaded in the same way, and
// CheckRevoked applies them to established connections, together with the trust store and the certificates' lifetimes.
//
// The package knows nothing of listeners or Kafka requests. All methods of Store are safe for
// concurrent use.
package certificates
