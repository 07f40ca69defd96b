package command

import "testing"

func TestLine(t *testing.T) {
	for _, c := range []struct {
		line Line
		want string
	}{
		{Line{Command: []string{"topic", "alter"}, Flags: []string{"--partitions=12"}, Args: []string{"orders"}}, "kserver topic alter --partitions=12 orders"},
		{Line{Command: []string{"group", "delete"}, Args: []string{"-rf"}}, "kserver group delete -- -rf"},
		{Line{Command: []string{"group", "delete"}, Args: []string{"it's $HOME", ""}}, `kserver group delete 'it'\''s $HOME' ''`},
	} {
		if got := c.line.String(); got != c.want {
			t.Errorf("%s, want %s", got, c.want)
		}
	}
}
