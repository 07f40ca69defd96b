package installed

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

// TestQuotes checks that unusual and unclosed quotes have the effect that they have in systemd.
func TestQuotes(t *testing.T) {
	const start = "ExecStart=/usr/bin/kserver\n"
	for _, c := range []struct {
		name, unit, file string
		want             Service
		err              string
	}{
		{name: "unclosed in ExecStart", unit: "ExecStart=/usr/bin/kserver --config '/etc/a b", err: "ExecStart= has an unclosed quote"},
		{name: "unclosed in Environment", unit: start + "Environment=A=1 B='open C=3\nEnvironment=D=4",
			want: Service{Environ: []string{"A=1", "D=4"}}},
		{name: "unclosed in StateDirectory", unit: start + "StateDirectory=one \"two three\nStateDirectory=four",
			want: Service{StateDirs: []string{"/var/lib/one", "/var/lib/four"}}},
		{name: "unclosed in an expanded variable", unit: "ExecStart=/usr/bin/kserver $A", file: "A=a 'b c",
			want: Service{Args: []string{"a", "b c"}, Environ: []string{"A=a 'b c"}}},
		{name: "unclosed in a file", unit: start, file: "A='open\nB=2\n", want: Service{Environ: []string{"A=open\nB=2\n"}}},
		{name: "text after a quote in a file", unit: start, file: "A='x ' \"y\"z=1 \nB=2",
			want: Service{Environ: []string{"A=x yz=1", "B=2"}}},
	} {
		root := t.TempDir()
		dir := filepath.Join(root, unitDirs[0])
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		for name, text := range map[string]string{
			filepath.Join(dir, unitName): "[Service]\nEnvironmentFile=/env\n" + c.unit, filepath.Join(root, "env"): c.file,
		} {
			if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		got, err := Find(root)
		if err != nil || c.err != "" {
			if err == nil || c.err == "" || !strings.Contains(err.Error(), c.err) {
				t.Errorf("%s: error %v, want %q", c.name, err, c.err)
			}
			continue
		}
		if got.Sources = nil; !reflect.DeepEqual(*got, c.want) {
			t.Errorf("%s: got %q, want %q", c.name, *got, c.want)
		}
	}
}
