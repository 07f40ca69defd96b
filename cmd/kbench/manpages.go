//go:build manpages

package main

import (
	"fmt"
	"os"

	"github.com/spf13/cobra/doc"
)

// With the build tag manpages, "kbench manpages DIRECTORY" writes the manual pages. The released program does not include the generator.
func init() {
	if len(os.Args) != 3 || os.Args[1] != "manpages" {
		return
	}
	root := newRootCommand()
	if err := doc.GenManTree(root, &doc.GenManHeader{Section: "1", Source: "kbench", Manual: "kserver"}, os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}
