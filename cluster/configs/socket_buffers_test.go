package configs

import (
	"strings"
	"testing"
)

func TestSmallSocketBufferGetsANotice(t *testing.T) {
	for _, key := range []string{"socket.send.buffer.bytes", "socket.receive.buffer.bytes"} {
		for value, want := range map[string]int{"102400": 1, "-1": 0, "4194304": 0} {
			b, err := ParseBroker(FlagSetting(key, value))
			if err != nil {
				t.Fatal(err)
			}
			if got := strings.Count(strings.Join(b.Notices, " "), "turns off the kernel's tuning"); got != want {
				t.Errorf("%s=%s: %q", key, value, b.Notices)
			}
		}
	}
}
