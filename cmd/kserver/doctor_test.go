package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kserver/cmd/kserver/internal/doctor"
	"kserver/internal/testkit/testport"
)

func TestDoctor(t *testing.T) {
	free := "PLAINTEXT://" + testport.Address(t)
	code, stdout, stderr := execute(t, nil, "doctor", "--listeners", free, "--log.dirs", "new", "-o", "json")
	var findings []doctor.Finding
	if err := json.Unmarshal([]byte(stdout), &findings); err != nil || len(findings) < 8 || (code == exitOK) != doctor.Healthy(findings) {
		t.Errorf("exit code %d, %v: %s%s", code, err, stdout, stderr)
	}
	if _, err := os.Stat("new"); !os.IsNotExist(err) {
		t.Error("it made the data directory")
	}
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	code, stdout, stderr = execute(t, nil, "doctor", "--listeners", free, "--log.dirs", file)
	if code != exitFailed || stderr != "" || !strings.Contains(stdout, "is not a directory") || !strings.Contains(stdout, "-> choose another one in log.dirs") {
		t.Errorf("exit code %d: %s%s", code, stdout, stderr)
	}
	_, stdout, _ = execute(t, nil, "doctor", "--listeners", free, "--volume", "1ms,3000,100MB")
	if !strings.Contains(stdout, "60 MB/s of small") {
		t.Error(stdout)
	}
	if code, _, _ := execute(t, nil, "doctor", "-o", "xml"); code != exitUsage {
		t.Errorf("exit code %d", code)
	}
}
