//go:build manpages

package main

import (
	"fmt"
	"os"

	"github.com/spf13/cobra/doc"
)

// With the build tag manpages, "kserver manpages DIRECTORY" writes the manual pages. Release builds
// leave the generator out.
func init() {
	if len(os.Args) != 3 || os.Args[1] != "manpages" {
		return
	}
	root := newRootCommand(nil, os.Stdout, os.Stderr)
	addClientCommands(root, nil, nil, os.Stdout)
	if err := doc.GenManTree(root, &doc.GenManHeader{Section: "1", Source: "kserver", Manual: "kserver"}, os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}
