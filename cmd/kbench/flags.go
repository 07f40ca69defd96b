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

// maxRate bounds a rate in records per second, so that the schedule's arithmetic is exact.
const maxRate = 1e10

// rateFlag is a rate in records per second (5000, 5000/s), or in bytes per second (10MB/s).
type rateFlag struct {
	perSecond float64
	bytes     bool
}

func (r *rateFlag) Type() string { return "rate" }

func (r *rateFlag) String() string {
	if r.bytes {
		return strconv.FormatFloat(r.perSecond, 'f', -1, 64) + "B/s"
	}
	return strconv.FormatFloat(r.perSecond, 'g', -1, 64)
}

func (r *rateFlag) Set(s string) error {
	s = strings.TrimSuffix(strings.TrimSpace(s), "/s")
	switch n, err := size.Parse(s); {
	case errors.Is(err, size.ErrComma):
		return err
	case err == nil && strings.HasSuffix(s, "B") && n > 0: // "Mb" would mean bits
		*r = rateFlag{float64(n), true}
		return nil
	}
	n, err := strconv.ParseFloat(s, 64)
	if err != nil || !(n <= maxRate) {
		return errors.New("give records per second, such as 5000, or bytes per second, such as 10MB/s")
	}
	*r = rateFlag{perSecond: n}
	return nil
}

// records returns the rate in records per second, for values of that size.
func (r *rateFlag) records(size int) float64 {
	if r.bytes {
		return min(r.perSecond/float64(max(size, 1)), maxRate)
	}
	return r.perSecond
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
