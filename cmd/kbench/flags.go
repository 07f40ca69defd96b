package main

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/pflag"

	"kserver/cmd/kbench/traffic"
	"kserver/internal/size"
)

// bytesFlag is a size in bytes with an optional unit: 1024, 16KiB, 1MB. It fits the protocol's sizes.
type bytesFlag int

func (b *bytesFlag) String() string { return exactSize(uint64(*b)) }
func (b *bytesFlag) Type() string   { return "size" }
func (b *bytesFlag) Set(s string) error {
	var n largeBytesFlag
	if err := n.Set(s); err != nil {
		return err
	}
	if n > math.MaxInt32 {
		return fmt.Errorf("%s is more than 2 GiB", s)
	}
	*b = bytesFlag(n)
	return nil
}

// largeBytesFlag is a bytesFlag of any size.
type largeBytesFlag uint64

func (b *largeBytesFlag) String() string { return exactSize(uint64(*b)) }
func (b *largeBytesFlag) Type() string   { return "size" }
func (b *largeBytesFlag) Set(s string) error {
	n, err := size.Parse(s)
	*b = largeBytesFlag(n)
	return err
}

// exactSize formats a size with a unit, unless that would round it.
func exactSize(n uint64) string {
	text := humanize.IBytes(n)
	if again, _ := size.Parse(text); again != n {
		return fmt.Sprint(n, " B")
	}
	return text
}

// rateFlag makes a rate a flag.
type rateFlag struct{ traffic.Rate }

func (r *rateFlag) Type() string { return "rate" }

func (r *rateFlag) String() string {
	if r.Bytes {
		return strconv.FormatFloat(r.PerSecond, 'f', -1, 64) + "B/s"
	}
	return strconv.FormatFloat(r.PerSecond, 'g', -1, 64)
}

// timeFlag is a moment in RFC 3339 form, or in seconds since 1970.
type timeFlag struct{ time.Time }

func (t *timeFlag) Type() string { return "time" }

func (t *timeFlag) String() string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339Nano)
}

func (t *timeFlag) Set(s string) (err error) {
	if seconds, err := strconv.ParseUint(s, 10, 33); err == nil {
		t.Time = time.Unix(int64(seconds), 0)
		return nil
	}
	if t.Time, err = time.Parse(time.RFC3339, s); err != nil {
		return errors.New("give a time such as 2030-01-31T14:00:00Z, or seconds since 1970")
	}
	return nil
}

// setDefaults changes the defaults of flags that several commands share.
func setDefaults(f *pflag.FlagSet, defaults map[string]string) {
	for name, value := range defaults {
		flag := f.Lookup(name)
		if err := flag.Value.Set(value); err != nil {
			panic(fmt.Sprintf("default of --%s: %v", name, err))
		}
		flag.DefValue = flag.Value.String()
	}
}

// flagText returns the value of a flag as a command line can take it.
func flagText(flag *pflag.Flag) string {
	value := flag.Value.String()
	if kind := flag.Value.Type(); strings.HasSuffix(kind, "Slice") || kind == "stringToString" {
		return value[1 : len(value)-1] // pflag puts these in brackets
	}
	return value
}

// flagArgs returns the arguments that give a flag its value.
func flagArgs(flag *pflag.Flag) (args []string) {
	values := []string{flagText(flag)}
	if list, ok := flag.Value.(pflag.SliceValue); ok {
		values = list.GetSlice()
	}
	for _, value := range values {
		args = append(args, "--"+flag.Name+"="+value)
	}
	return args
}

// refuse reports those of the named flags that are set.
func (c *check) refuse(f *pflag.FlagSet, why string, names ...string) {
	for _, name := range names {
		c.rule(!f.Changed(name), "--%s does not apply: %s", name, why)
	}
}
