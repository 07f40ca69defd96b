// Package certificates turns Kafka's ssl.* settings into what crypto/tls takes, on both ends of a connection, and the
// name in a client's certificate into a user name.
//
//	ssl.* settings --Read--> Config --Open--> Store --Server, Client--> *tls.Config
//	                                           ^ |
//	         key store and trust store --Watch-+ +--> log: what was read anew, what expires
//
// Config is what the settings say; Check finds what contradicts itself. Store has the keys and certificates that the files
// hold: PEM, PKCS12 and JKS. While it watches, it reads files that change anew: connections made from then on have the new
// certificates, those that stand keep theirs. A file that cannot be read, or that fails one of the Uses, changes nothing, and
// the log says why.
//
// It knows no listener, no Kafka request and no connection. All methods of Store may be called from any goroutine.
package certificates
