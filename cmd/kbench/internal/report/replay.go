package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
)

// Replayed holds what one line of producers of recorded traffic was to send, and what it has sent in the measured window.
type Replayed struct {
	Name string `json:"name"`
	File Shape  `json:"file"`
	// Records and Batches have been acknowledged. Plain and Packed are their bytes before and after compression.
	Records int64 `json:"records"`
	Batches int64 `json:"batches"`
	Plain   int64 `json:"plain_bytes"`
	Packed  int64 `json:"packed_bytes"`
	// Generated counts the records that were due, and ValueBytes the bytes of their values.
	Generated  int64 `json:"generated"`
	ValueBytes int64 `json:"value_bytes"`
	// Commits counts each committed transaction by the share that those records have in it.
	Commits float64 `json:"commits,omitempty"`
}

// Shape holds the means by which generated traffic is compared with its file.
type Shape struct {
	Rate          float64 `json:"records_per_second"`
	Size          float64 `json:"value_bytes"`
	Batch         float64 `json:"batch_records"`
	Ratio         float64 `json:"compression_ratio"`
	Commits       float64 `json:"commits_per_second,omitempty"`
	transactional bool    // of a shape in percent
}

const (
	// nearPercent is how far generated traffic may be from its file without a warning, and enoughBatches from when that is no chance.
	nearPercent, enoughBatches = 15, 200
	// smallShare is the share of the file's records and bytes that the lines which differ must have together to prevent a verdict.
	smallShare = 0.1
)

// The kinds of the warnings about generated traffic. Only the first prevents a verdict.
const (
	UnlikeTheFile = "unlike the file"
	smallLine     = "a small line differs"
)

// percentOf returns a shape in percent of another.
func (s Shape) percentOf(file Shape) Shape {
	percent := func(got, want float64) float64 {
		if got == want { // such as two sizes of 0
			return 100
		}
		return 100 * got / want
	}
	return Shape{
		percent(s.Rate, file.Rate), percent(s.Size, file.Size), percent(s.Batch, file.Batch), percent(s.Ratio, file.Ratio),
		percent(s.Commits, file.Commits), file.Commits > 0,
	}
}

func (s Shape) inPercent() string {
	text := fmt.Sprintf("rate %.0f %%, value size %.0f %%, records per batch %.0f %%, compression ratio %.0f %%",
		s.Rate, s.Size, s.Batch, s.Ratio)
	if s.transactional {
		text += fmt.Sprintf(", commits %.0f %%", s.Commits)
	}
	return text
}

// Closeness compares the sum of some lines, which were measured for so many seconds, with their file. It returns false if they have
// sent nothing.
func Closeness(lines []Replayed, seconds float64) (percent Shape, ok bool) {
	sent := sumOfLines(lines)
	var rate, bytes, batches, packed float64 // by the file
	for _, l := range lines {
		rate, bytes, batches = rate+l.File.Rate, bytes+l.File.Rate*l.File.Size, batches+l.File.Rate/l.File.Batch
		packed += float64(l.Plain) / l.File.Ratio
	}
	if sent.Batches == 0 || sent.Generated == 0 || seconds == 0 {
		return percent, false
	}
	got := Shape{
		float64(sent.Records) / seconds, float64(sent.ValueBytes) / float64(sent.Generated), float64(sent.Records) / float64(sent.Batches),
		float64(sent.Plain) / float64(sent.Packed), sent.Commits / seconds, false,
	}
	return got.percentOf(Shape{rate, bytes / rate, rate / batches, float64(sent.Plain) / packed, sent.File.Commits, false}), true
}

// DescribeCloseness is Closeness in words, or "".
func DescribeCloseness(lines []Replayed, seconds float64) string {
	if percent, ok := Closeness(lines, seconds); ok {
		return "of the file's traffic: " + percent.inPercent()
	}
	return ""
}

// Add adds the rates and counts of another line.
func (l *Replayed) Add(other Replayed) {
	l.File.Rate, l.File.Commits, l.Commits = l.File.Rate+other.File.Rate, l.File.Commits+other.File.Commits, l.Commits+other.Commits
	l.Records, l.Batches, l.Plain, l.Packed = l.Records+other.Records, l.Batches+other.Batches, l.Plain+other.Plain, l.Packed+other.Packed
	l.Generated, l.ValueBytes = l.Generated+other.Generated, l.ValueBytes+other.ValueBytes
}

func sumOfLines(lines []Replayed) (sum Replayed) {
	for _, l := range lines {
		sum.Add(l)
	}
	return sum
}

// addReplayed adds the lines of another process.
func addReplayed(sum, other []Replayed) []Replayed {
	for _, l := range other {
		if i := slices.IndexFunc(sum, func(own Replayed) bool { return own.Name == l.Name }); i >= 0 {
			sum[i].Add(l)
		} else {
			sum = append(sum, l)
		}
	}
	return sum
}

// DuePercent returns how much of the file's traffic was due in the measured time: of its records or of its bytes, whichever is less.
func (r *Result) DuePercent() float64 {
	due := sumOfLines(r.Replay)
	records, bytes := fileTraffic(r.Replay)
	got := Shape{Rate: float64(due.Generated) / r.MeasuredSeconds, Size: float64(due.ValueBytes) / r.MeasuredSeconds}
	percent := got.percentOf(Shape{Rate: records, Size: bytes})
	if bytes == 0 { // only tombstones
		return percent.Rate
	}
	return min(percent.Rate, percent.Size)
}

// Far reports whether a figure of generated traffic, in percent of the file's, is too far from it.
func Far(percent float64) bool { return math.Abs(percent-100) > nearPercent }

// WarnOfOtherTraffic names the busiest line that is far from the file, or else the sum if that is. It replaces the warnings of
// workers, whose shares may be far although their sum is not.
func (r *Result) WarnOfOtherTraffic() {
	r.Warnings = slices.DeleteFunc(slices.Clone(r.Warnings), func(w string) bool {
		return strings.HasPrefix(w, UnlikeTheFile) || strings.HasPrefix(w, smallLine)
	})
	var unlike []Replayed
	for _, l := range r.Replay {
		if l.File.Rate/l.File.Batch*r.MeasuredSeconds >= enoughBatches && r.difference(l.Name, l) != "" {
			unlike = append(unlike, l)
		}
	}
	if len(unlike) > 0 {
		busiest := slices.MaxFunc(unlike, func(a, b Replayed) int { return cmp.Compare(a.File.Rate, b.File.Rate) })
		text := r.difference(busiest.Name, busiest)
		if len(unlike) > 1 {
			text += fmt.Sprintf("; %d lines differ", len(unlike))
		}
		records, bytes := fileTraffic(unlike)
		if allRecords, allBytes := fileTraffic(r.Replay); records >= smallShare*allRecords || bytes > smallShare*allBytes {
			r.Warn("%s: %s", UnlikeTheFile, text)
			return
		}
		r.Warn("%s: %s", smallLine, text)
	}
	if text := r.difference("the sum", r.Replay...); text != "" {
		r.Warn("%s: %s", UnlikeTheFile, text)
	}
}

// difference says how the sum of some lines differs from the file. It is "" if the sum is near.
func (r *Result) difference(name string, lines ...Replayed) string {
	p, ok := Closeness(lines, r.MeasuredSeconds)
	due := sumOfLines(lines)
	switch {
	case !ok && due.File.Rate > 0 && r.MeasuredSeconds > 0:
		return name + " has written no batch"
	case !ok || !slices.ContainsFunc([]float64{p.Rate, p.Size, p.Batch, p.Ratio, p.Commits}, Far):
		return ""
	case r.Overloaded: // it has not counted all records that were due
	case Far(100*float64(due.Generated)/r.MeasuredSeconds/due.File.Rate) || Far(p.Size): // not what a slow cluster has left unwritten
		return name + " has " + p.inPercent() + "; bursts, rare batches and rare sizes need a longer --duration"
	}
	return name + " has " + p.inPercent()
}

// fileTraffic returns what the lines are to send per second.
func fileTraffic(lines []Replayed) (records, bytes float64) {
	for _, l := range lines {
		records, bytes = records+l.File.Rate, bytes+l.File.Rate*l.File.Size
	}
	return records, bytes
}

func (t *rows) replay(r *Result) {
	if text := DescribeCloseness(r.Replay, r.MeasuredSeconds); text != "" {
		t.add("generated\t%s", text)
	}
	for i := 0; i < len(r.Replay) && len(r.Replay) > 1; i++ {
		text := "no batch in that time"
		if percent, ok := Closeness(r.Replay[i:i+1], r.MeasuredSeconds); ok {
			text = percent.inPercent()
		}
		t.add("\t%s: %s", r.Replay[i].Name, text)
	}
}
