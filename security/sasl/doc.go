// Package sasl implements SASL authentication mechanisms (RFC 4422). It knows nothing of sockets or
// Kafka requests.
//
//	client message -> Exchange.Next -> response, and finally an Identity
//
// The server side supports PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 and OAUTHBEARER. The caller
// supplies the credentials: passwords from JAAS ([ParseJAAS], [ReadJAASSection]), SCRAM [Credentials],
// or a [TokenVerifier]. The client side is [Client], which nodes use to authenticate to each other.
// Package kerberos has both sides of GSSAPI.
//
// An Exchange belongs to one login and to one goroutine at a time. Its work may take milliseconds: keep it off event
// loops. Everything else may be used by any goroutine.
package sasl
