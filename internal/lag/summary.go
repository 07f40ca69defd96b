package lag

import "time"

// Summary is the lag of a group in several partitions, such as those of one topic.
type Summary struct {
	// Records is the sum of the known lags in records, MaxRecords the greatest.
	Records, MaxRecords int64
	// Behind is the greatest known lag in time, or Unknown.
	Behind time.Duration
	// Partitions counts all partitions, and Unknown those whose lag in records is unknown.
	Partitions, Unknown int
	// Uncommitted is the sum of Lag.Waiting.
	Uncommitted int64
	// Expired is the sum of Lag.Expired.
	Expired int64
	// PastEnd counts the partitions for which Lag.PastEnd holds.
	PastEnd int
	// Idle is the least Lag.Idle.
	Idle time.Duration
	// undated is set if the lag includes a record of unknown age.
	undated bool
}

// Age returns Behind, or Unknown if that would be 0 although a record of unknown age waits.
func (s *Summary) Age() time.Duration {
	if s.Behind == 0 && s.undated {
		return Unknown
	}
	return s.Behind
}

// Sum summarizes the lag of several partitions.
func Sum(lags []Lag) Summary {
	s := Summary{Behind: Unknown}
	for i := range lags {
		s.Add(&lags[i])
	}
	return s
}

// Add adds a partition. To build a Summary with Add alone, start with Behind set to Unknown.
func (s *Summary) Add(l *Lag) {
	if s.Partitions++; s.Partitions == 1 || l.Idle < s.Idle {
		s.Idle = l.Idle
	}
	s.Behind = max(s.Behind, l.Behind)
	if l.Records < 0 {
		s.Unknown++
		return
	}
	s.Records += l.Records
	s.Expired += l.Expired
	if l.PastEnd() {
		s.PastEnd++
	}
	s.Uncommitted += l.Waiting
	s.MaxRecords = max(s.MaxRecords, l.Records)
	empty := l.End != Unknown && l.Start == l.End
	s.undated = s.undated || l.Records > 0 && l.Behind == Unknown && !empty
}
