package console

import "testing"

func TestProse(t *testing.T) {
	for message, want := range map[string]string{
		"run `kserver a`, or `kserver b --c`": "run <code>kserver a</code>, or <code>kserver b --c</code>",
		"<b> & `kserver <i> $1 \"`":           "&lt;b&gt; &amp; <code>kserver &lt;i&gt; $1 &#34;</code>",
		"group a`b`c: run `kserver a`":        "group a`b`c: run <code>kserver a</code>",
		"`kserver without an end":             "`kserver without an end",
	} {
		if got := prose(message); string(got) != want {
			t.Errorf("%s: %s, want %s", message, got, want)
		}
	}
}
