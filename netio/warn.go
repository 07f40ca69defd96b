package netio

import (
	"log/slog"
	"time"
)

// warnInterval is the minimum time between two warnings on one subject.
const warnInterval = 10 * time.Second

// acceptWarnings is the subject that all warnings about accepting connections share. The subject of
// a failed handshake is its cause.
const acceptWarnings = "accept"

// warn logs a rate-limited warning, with the number of warnings on the subject that were suppressed
// since the previous one. Any goroutine may call it.
func (s *Server) warn(to *slog.Logger, subject string, now time.Time, msg string, args ...any) {
	if suppressed, ok := s.warnings.AllowCounted(subject, now); ok {
		to.Warn(msg, append(args, "suppressed", suppressed)...)
	}
}

// warn logs a rate-limited warning about accepting connections.
func (l *Loop) warn(msg string, args ...any) { l.srv.warn(l.log, acceptWarnings, l.now, msg, args...) }
