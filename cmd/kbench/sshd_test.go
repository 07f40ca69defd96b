//go:build e2e

package main

import (
	"cmp"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
)

var (
	withSSHD   = flag.Bool("sshd", false, "run TestRealSSH, which needs root, OpenSSH and iproute2")
	sshdReport = flag.String("sshd.report", "", "keep the report of TestRealSSH in this `file`")
)

// sshdSetUp joins two network namespaces by a bridge, and starts an sshd in each. $1 is a directory for the keys and the logs.
const sshdSetUp = `cd "$1"
mount -t tmpfs tmpfs /run
mkdir /run/sshd
ip link set lo up
ip link add bridge up type bridge
ip address add 10.76.0.100/24 dev bridge
for key in host user; do ssh-keygen -q -t ed25519 -N '' -f $key; done
echo "* $(cat host.pub)" >known_hosts
printf '%s\n' "HostKey $1/host" "AuthorizedKeysFile $1/user.pub" 'StrictModes no' 'PasswordAuthentication no' 'PidFile none' \
	'SetEnv ` + asKbench + `=1' >sshd_config
printf '%s\n' "IdentityFile $1/user" 'IdentitiesOnly yes' "UserKnownHostsFile $1/known_hosts" 'BatchMode yes' >ssh_config
for i in 1 2; do
	ip netns add load$i
	ip link add load$i type veth peer name eth0 netns load$i
	ip link set load$i master bridge up
	ip -n load$i address add 10.76.0.$i/24 dev eth0
	ip -n load$i link set eth0 up
	ip netns exec load$i "$(command -v sshd)" -f "$1/sshd_config" -E "$1/sshd$i.log"
done`

// TestRealSSH runs a search with two workers, each behind an sshd in a network namespace. The test runs itself again as the first
// process of new namespaces, so the kernel removes the network and the servers when it ends.
func TestRealSSH(t *testing.T) {
	if !*withSSHD {
		t.Skip("-sshd is not given")
	}
	if os.Getpid() != 1 {
		cmd := exec.CommandContext(t.Context(), "unshare", "--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc",
			executable(t), "-test.run=^TestRealSSH$", "-test.timeout=5m", "-sshd", "-sshd.report="+*sshdReport)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	if interfaces, err := net.Interfaces(); err != nil || slices.ContainsFunc(interfaces, isUp) {
		t.Fatalf("the network namespace is not new: %v, %v", interfaces, err)
	}
	dir := t.TempDir()
	if out, err := exec.CommandContext(t.Context(), "sh", "-ec", sshdSetUp, "sh", dir).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, host := range []string{"10.76.0.1", "10.76.0.2"} {
		eventually(t, "sshd listens on "+host, func() bool {
			conn, err := net.Dial("tcp", host+":22")
			return err == nil && conn.Close() == nil
		})
	}
	address, page := startForReplay(t, "listeners", "PLAINTEXT://10.76.0.100:0"), cmp.Or(*sshdReport, filepath.Join(dir, "page.html"))
	r := measured(t, "capacity", writeScenario(t, "shop", shop), "-b", address, "--report", page, "--hosts", "10.76.0.1,10.76.0.2",
		"--ssh", "ssh -F "+filepath.Join(dir, "ssh_config"), "--remote-kbench", executable(t),
		"--scale", "0.5", "--max-rate", "3200", "--p99", "1m", "--precision", "100", "--step", "1s", "-d", "5s", "--warm-up", "500ms")
	wantSearchOfShop(t, r, page)
	wantNoTopics(t, address)
	for i := range 2 {
		wantFile(t, filepath.Join(dir, fmt.Sprintf("sshd%d.log", i+1)), "Accepted publickey")
	}
}

func isUp(i net.Interface) bool { return i.Flags&net.FlagUp != 0 }
