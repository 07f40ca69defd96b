package sasl

import (
	"fmt"
	"math"
	"net/http"
	"strconv"
	"time"
)

// maxRetryAfter limits the delay that a provider can ask for, because no login may be possible meanwhile.
const maxRetryAfter = 5 * time.Minute

// responseError is a useless response of the identity provider, as opposed to none.
type responseError struct {
	error
	throttled  bool          // the status is 429
	retryAfter time.Duration // RFC 9110, section 10.2.3
}

func badResponse(resp *http.Response, format string, args ...any) error {
	var delay time.Duration
	header := resp.Header.Get("Retry-After")
	if seconds, err := strconv.ParseUint(header, 10, 64); err == nil {
		delay = time.Duration(min(seconds, math.MaxInt32)) * time.Second
	} else if at, err := http.ParseTime(header); err == nil {
		delay = time.Until(at)
	}
	return responseError{fmt.Errorf(format, args...), resp.StatusCode == http.StatusTooManyRequests, min(delay, maxRetryAfter)}
}
