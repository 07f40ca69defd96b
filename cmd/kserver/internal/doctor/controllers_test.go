package doctor

import (
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kserver/cluster/configs"
	"kserver/cluster/control/quorum"
)

func TestFirstNodeOfGrownCluster(t *testing.T) {
	b, err := configs.ParseBroker(configs.FlagSetting("log.dirs", t.TempDir()))
	if err != nil {
		t.Fatal(err)
	}
	if found := rejoin(b); found != nil {
		t.Errorf("a single node: %v", found)
	}
	const state = `{"members":[{"id":1,"host":"a","port":1},{"id":2,"host":"b","port":1}]}`
	file := fmt.Appendf(nil, `{"state":%s,"checksum":%d}`, state, crc32.ChecksumIEEE([]byte(state)))
	if err := os.WriteFile(filepath.Join(b.Storage.Dirs[0], quorum.StateFile), file, 0o600); err != nil {
		t.Fatal(err)
	}
	if found := rejoin(b); len(found) != 1 || !strings.HasSuffix(found[0].Advice, "controller.quorum.bootstrap.servers=a:1,b:1") {
		t.Errorf("without bootstrap servers: %v", found)
	}
	b.Quorum.Others = []configs.Address{{Host: "b", Port: 1}}
	if found := rejoin(b); found != nil {
		t.Errorf("with bootstrap servers: %v", found)
	}
}
