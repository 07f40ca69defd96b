// Package size reads the sizes in the flags of both programs.
package size

import (
	"errors"
	"strings"

	"github.com/dustin/go-humanize"
)

// ErrComma is the error of a number with a comma, which may separate thousands, decimals or the items of a list.
var ErrComma = errors.New("a comma is ambiguous: give one number, without separators, and with a point for decimals")

// Parse reads a number of bytes with an optional unit, such as 1024, 16KiB or 0.5MB.
func Parse(text string) (uint64, error) {
	if strings.Contains(text, ",") { // the library would drop it, and read 0,5MB as 5 MB
		return 0, ErrComma
	}
	n, err := humanize.ParseBytes(text)
	if err != nil {
		return 0, errors.New("give a size such as 1024, 16KiB or 1MB")
	}
	return n, nil
}
