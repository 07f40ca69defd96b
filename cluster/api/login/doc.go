// Package login authenticates clients on SASL listeners. It knows each listener's mechanisms and
// looks up credentials in the cluster metadata. The mechanisms themselves are in
// kserver/security/sasl. This package handles no requests or sockets.
//
//	connection ──> Session: Admit ──> Begin ──> Next ... ──> Principal, until the session expires ──> Begin ──> ...
//
// An HTTP service has no exchange: it calls VerifyPassword or VerifyToken.
//
// A Session belongs to its connection, which has only one request in progress during authentication.
// Logins is safe for concurrent use.
package login
