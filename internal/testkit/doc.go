// Package testkit holds what the tests of many packages share: waiting for a condition ([Poll]), the settings of a cluster ([Layout]),
// nodes in the test's process ([Serve]), child processes ([Process]) and their output ([Log]).
//
// It imports no package of the server, so the tests of every package can use it. Settings are therefore strings: alternating keys and
// values, where a later value replaces an earlier one.
//
// It does not skip under -short. A helper that starts a node or a process calls slowtest itself,
// because CI selects packages by that import.
package testkit
