package engine

import (
	"iter"

	"kserver/engine/internal/partlog"
)

// Counts holds the numbers of logs, segments, open files and producers.
type Counts struct {
	Logs int
	// Loaded counts the logs that have been used since startup. Only their segments are counted.
	Loaded, Segments int
	OpenFiles        int
	// Shortages counts the file operations that found no descriptor, and were retried.
	Shortages uint64
	// Producers counts the entries of producer state, and MaxProducers is their limit.
	Producers, MaxProducers int
	EvictedProducers        int64
}

// Counts returns the current counts. It briefly takes each log's view lock and does no I/O.
func (m *LogManager) Counts() Counts {
	logs := m.Logs()
	c := Counts{Logs: len(logs), OpenFiles: m.OpenFiles(), Shortages: m.fs.Shortages()}
	c.Producers, c.MaxProducers, c.EvictedProducers = m.env.Producers.Entries(), m.cfg.MaxProducers, m.env.Producers.Evicted()
	for _, l := range logs {
		if partlog.ViewOf(l).IsLoaded() {
			c.Loaded++
			c.Segments += len(partlog.ViewOf(l).SegmentList())
		}
	}
	return c
}

// BlockedAppends yields each reason for which an append can fail with ErrWouldBlock, and how many have.
func (m *LogManager) BlockedAppends() iter.Seq2[string, int64] { return m.env.BlockedAppends() }

// TruncatedFiles returns the number of files with committed records that truncations have saved. It does not block.
func (m *LogManager) TruncatedFiles() (n int64) {
	for _, d := range m.dirs {
		n += d.TruncatedFiles()
	}
	return n
}
