package traffic

import (
	"errors"
	"math"
	"strconv"
	"strings"

	"kserver/internal/size"
)

// Distribution holds values with their frequencies, in any unit. Its text is VALUE, or VALUE:PERCENT,VALUE:PERCENT,...
type Distribution []Bucket

// Bucket is a part of a Distribution.
type Bucket struct{ Value, Weight float64 }

// Constant returns the distribution of one value.
func Constant(value float64) Distribution { return Distribution{{value, 100}} }

func (d Distribution) total() (sum float64) {
	for _, b := range d {
		sum += b.Weight
	}
	return sum
}

// Mean returns the mean value, or 0 if there is none.
func (d Distribution) Mean() (mean float64) {
	total := d.total()
	for _, b := range d {
		mean += b.Value * b.Weight / total
	}
	return mean
}

// Max returns the highest value.
func (d Distribution) Max() (highest float64) {
	for _, b := range d {
		highest = max(highest, b.Value)
	}
	return highest
}

// At returns the value at a fraction of the total weight, from 0 to 1. d must not be empty.
func (d Distribution) At(fraction float64) float64 {
	left := fraction * d.total()
	for _, b := range d {
		if left -= b.Weight; left < 0 {
			return b.Value
		}
	}
	return d[len(d)-1].Value
}

// summaryPercents are the weights of a summary's buckets. The last are narrow, because the largest values may have most of the bytes.
var summaryPercents = []float64{10, 20, 20, 20, 20, 9, 0.9, 0.1}

// Summary returns a few buckets with nearly the same mean and shape. d must be sorted by value. The value 0, which stands for
// tombstones or idle partitions, keeps its own bucket.
func (d Distribution) Summary() (short Distribution) {
	const alike = 1.1
	if len(d) > 1 && d[0].Value == 0 {
		share := d[0].Weight / d.total()
		short = Distribution{{0, 100 * share}}
		for _, b := range d[1:].Summary() {
			short = append(short, Bucket{b.Value, b.Weight * (1 - share)})
		}
		return short
	}
	total, i, used := d.total(), 0, 0.0 // used is the weight of d[i] that earlier buckets have
	for _, percent := range summaryPercents {
		sum, weight := 0.0, total*percent/100
		for left := weight; left > weight*1e-9 && i < len(d); {
			taken := min(left, d[i].Weight-used)
			sum, left, used = sum+taken*d[i].Value, left-taken, used+taken
			if left > 0 {
				i, used = i+1, 0
			}
		}
		value := sum / weight
		if n := len(short) - 1; n >= 0 && value <= alike*short[n].Value {
			short[n] = Bucket{(short[n].Value*short[n].Weight + value*percent) / (short[n].Weight + percent), short[n].Weight + percent}
		} else {
			short = append(short, Bucket{value, percent})
		}
	}
	return short
}

func (d Distribution) String() string {
	if len(d) == 1 {
		return number(d[0].Value)
	}
	var buckets []string
	for _, b := range d {
		buckets = append(buckets, number(b.Value)+":"+number(b.Weight))
	}
	return strings.Join(buckets, ",")
}

func parseDistribution(text string, parseValue func(string) (float64, error)) (d Distribution, _ error) {
	const maxBuckets = 100
	for bucket := range strings.SplitSeq(text, ",") {
		valueText, weightText, weighted := strings.Cut(bucket, ":")
		if !weighted && bucket != text { // such as 1,024
			return nil, size.ErrComma
		}
		if !weighted {
			weightText = "100"
		}
		value, err := parseValue(valueText)
		weight, weightErr := parseNumber(weightText)
		if err != nil || weightErr != nil || weight == 0 || len(d) == maxBuckets {
			return nil, errors.New("give a number, or up to 100 with their percentages, such as 100:90,5000:10")
		}
		d = append(d, Bucket{value, weight})
	}
	return d, nil
}

// number formats a number with three significant digits, and all digits before the point.
func number(v float64) string {
	if v < 100 {
		v, _ = strconv.ParseFloat(strconv.FormatFloat(v, 'g', 3, 64), 64)
		return strconv.FormatFloat(v, 'f', -1, 64)
	}
	return strconv.FormatFloat(math.Round(v), 'f', -1, 64)
}

func parseNumber(text string) (float64, error) {
	v, err := strconv.ParseFloat(text, 64)
	if err != nil || !(v >= 0 && v <= 1e12) {
		return 0, errors.New("give a number from 0 to 1e12")
	}
	return v, nil
}

func parseSize(text string) (float64, error) {
	if n, err := parseNumber(text); err == nil { // a mean may have decimals
		return n, nil
	}
	n, err := size.Parse(text)
	return float64(n), err
}

// Rate is a rate in records per second (5000, 5000/s), or in bytes per second (10MB/s). Flags and files both use it.
type Rate struct {
	PerSecond float64
	Bytes     bool
}

// MaxRate bounds a rate in records per second, so that the schedule's arithmetic is exact.
const MaxRate = 1e10

// Set reads a rate.
func (r *Rate) Set(s string) error {
	s = strings.TrimSuffix(strings.TrimSpace(s), "/s")
	switch n, err := size.Parse(s); {
	case errors.Is(err, size.ErrComma):
		return err
	case err == nil && strings.HasSuffix(s, "B") && n > 0: // "Mb" would mean bits
		*r = Rate{float64(n), true}
		return nil
	}
	n, err := strconv.ParseFloat(s, 64)
	if err != nil || !(n <= MaxRate) {
		return errors.New("give records per second, such as 5000, or bytes per second, such as 10MB/s")
	}
	*r = Rate{PerSecond: n}
	return nil
}

// Records returns the rate in records per second, for values of that size.
func (r *Rate) Records(size float64) float64 {
	if r.Bytes {
		return min(r.PerSecond/max(size, 1), MaxRate)
	}
	return r.PerSecond
}
