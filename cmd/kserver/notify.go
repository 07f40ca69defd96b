package main

import (
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
)

// closeTime is the time allowed for flushing and closing the logs after the last response, before the
// service manager kills the process.
const closeTime = time.Minute

// notify sends a state to the service manager (sd_notify(3)). Without a service manager it does
// nothing.
func notify(logger *slog.Logger, state ...string) {
	if _, err := daemon.SdNotify(false, strings.Join(state, "\n")); err != nil {
		logger.Warn("cannot notify the service manager", "state", state[0], "err", err)
	}
}

// notifyReady reports that the broker serves clients.
func notifyReady(logger *slog.Logger, listening []string) {
	notify(logger, daemon.SdNotifyReady, "STATUS=serving "+strings.Join(listening, ", "))
}

// notifyStopping reports that the broker is stopping, and needs at most timeout plus closeTime.
func notifyStopping(logger *slog.Logger, timeout time.Duration) {
	notify(logger, daemon.SdNotifyStopping, "STATUS=completing the requests in flight", fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d", (timeout+closeTime).Microseconds()))
}
