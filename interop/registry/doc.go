// Package registry tests kserver's schema registry with third-party serializers, and while nodes are killed.
// It needs KSERVER_BINARY; .ci/run registry installs the clients and runs it.
package registry
