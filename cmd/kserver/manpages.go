//go:build manpages

package main

import (
	"fmt"
	"os"

	"github.com/spf13/cobra/doc"

	"kserver/client/cli"
)

// With the tag manpages the program writes its manual pages: kserver manpages DIRECTORY. What makes them is not in the
// program that is shipped.
func init() {
	if len(os.Args) != 3 || os.Args[1] != "manpages" {
		return
	}
	root := newRootCommand(nil, os.Stdout, os.Stderr)
	root.AddGroup(cli.Group())
	root.AddCommand(cli.Commands(nil)...)
	if err := doc.GenManTree(root, &doc.GenManHeader{Section: "1", Source: "kserver", Manual: "kserver"}, os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}
