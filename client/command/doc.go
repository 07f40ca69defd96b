// Package command lets a program run kserver's commands in its own process without importing them.
// The web console changes a cluster this way, so that each change is validated and worded in one place.
//
// A [Line] is a command line, a [Plan] is the result of --dry-run, and a [Runner] runs a Line. Package
// cli implements Runner. This package knows no particular command and has no shared state.
package command
