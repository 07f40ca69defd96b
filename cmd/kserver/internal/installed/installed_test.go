package installed

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"testing"
)

func TestFind(t *testing.T) {
	root := t.TempDir()
	write := func(name, text string) {
		name = filepath.Join(root, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	check := func(want *Service) {
		t.Helper()
		if got, err := Find(root); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got  %+v, %v\nwant %+v", got, err, want)
		}
	}
	check(nil)
	write(defaultConfig, "")
	check(&Service{Args: []string{"--config", defaultConfig}})

	const unit, dropIn = "/usr/lib/systemd/system/kserver.service", "/etc/systemd/system/kserver.service.d/override.conf"
	packaged, err := os.ReadFile("../../../../release/kserver.service")
	if err != nil {
		t.Fatal(err)
	}
	write(unit, string(packaged))
	want := &Service{
		Args: []string{"--config", defaultConfig}, Environ: []string{"GOTRACEBACK=crash"}, User: "kserver", Group: "kserver",
		StateDirs: []string{"/var/lib/kserver"}, Sources: []string{unit},
	}
	check(want)

	write(dropIn, `[Service]
Environment=
Environment="A=x y" B=unit
EnvironmentFile=-/missing
EnvironmentFile=/etc/default/kserver
ExecStart=
ExecStart=/usr/bin/kserver --config "/etc/my ${B}" \
# a comment
  $FLAGS
`)
	write("/etc/default/kserver", "# C=no\nB = file \nFLAGS='--node.id 2'\nJAAS=\"a=\\\"b\\\"\nc\\d\"\nRAW=a=\"b\" \\\nc")
	want.Args, want.Sources = []string{"--config", "/etc/my file", "--node.id", "2"}, []string{unit, dropIn, "/etc/default/kserver"}
	want.Environ = []string{"A=x y", "B=file", "FLAGS=--node.id 2", "JAAS=a=\"b\"\nc\\d", `RAW=a="b" c`}
	check(want)

	write("/etc/systemd/system/kserver.service", "")
	write(dropIn, "")
	check(nil) // masked
}
