// Package sasl has the mechanisms by which clients log in (RFC 4422), without sockets and without Kafka's requests.
//
//	message of the client -> Exchange.Next -> answer, and in the end an Identity
//
// The server's side is PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER and GSSAPI. Who may log in comes from
// the caller: passwords of a JAAS line or file ([ParseJAAS], [ReadJAASSection]), credentials ([Credentials]), a verifier of tokens,
// or the keys that read the tickets of Kerberos ([Keytab]).
// The client's side is [Client], for logins between nodes.
//
// An Exchange belongs to one login and to one goroutine at a time. Its work may take milliseconds: keep it off event
// loops. Everything else may be used by any goroutine.
package sasl
