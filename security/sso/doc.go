// Package sso logs a person in through an OpenID Connect provider, and keeps the person's access token
// current. The console and the commands share it. The protocol is that of go-oidc and x/oauth2.
//
// The package never reads an access token: the broker decides whether it is valid, and whose it is. It
// leaves no work in the background. All methods are safe for concurrent use.
//
//	provider.go  discovery on first use, and errors that name the provider
//	browser.go   the console's login, by authorization code with PKCE, and its logout
//	device.go    a command's login, by the device flow
//	token.go     when a token is refreshed, and what a failure means
//	file.go      a token that the commands of one person share
//
// Package ssotest has a provider for tests.
package sso
