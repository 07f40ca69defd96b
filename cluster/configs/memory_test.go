package configs

import (
	"fmt"
	"testing"

	"kserver/internal/machine"
)

func TestLimitsFitASmallContainer(t *testing.T) {
	machineMemory = func() (int64, bool) { return 256 << 20, true }
	defer func() { machineMemory = machine.Memory }()
	b := mustParse(t)
	if got := fmt.Sprint(b.Offsets.MaxBytes>>20, b.Offsets.MaxGrowthBytes>>20, b.Registry.MaxBytes>>20); got != "32 64 64" {
		t.Errorf("MiB for groups, their growth, and schemas: %s", got)
	}
	if b, err := parsePairs("schema.registry.max.bytes", "536870912"); err != nil || b.Registry.MaxBytes != 512<<20 {
		t.Errorf("the setting is not obeyed: %v", err)
	}
}
