#!/usr/bin/env bash
# Runs killloop on three nodes that each have their own network and disk, and injects network and disk faults.
#
#   bench/killloop/network.sh [flags of killloop]     as root; for example: --binary ./kserver --duration 30m --rate 2000
#
# Each node is in a network namespace, joined by a bridge to the others and to the clients, and has its data on an ext4
# file system in a file. All of it lives in namespaces of this run, and ends with it. Without root, ip, nft, unshare,
# mkfs.ext4 or Perl the run is skipped, exit code 0. It adds these faults of a node:
#
#   cut         full network partition: it can neither send nor receive
#   deaf, mute  one-way partition: it cannot receive, or cannot send
#   alone       it reaches no other node, but clients reach it
#   uncontrolled   no connection to or from other controllers; replication and clients still work
#   full        its disk is full
#   dead        its disk rejects all writes, and the process exits
#
# killloop calls this script for them: network.sh begin|end FAULT NODE PID. "end" prints evidence that the
# fault had an effect.
set -euo pipefail

base_port=9092 # for clients; the controllers use the next port

begin() {
	local fault=$1 port="n$2" disk=$DISKS/$2
	case $fault in
	cut | deaf | mute | alone | uncontrolled)
		# Packets from a node enter through its bridge port, and packets to the node leave through it.
		nft -f - <<-END
			table bridge faults {
				chain in { type filter hook prerouting priority 0; }
				chain between { type filter hook forward priority 0; }
				chain out { type filter hook postrouting priority 0; }
			}
		END
		case $fault in
		cut | mute) nft add rule bridge faults in iifname "$port" counter drop ;;&
		cut | deaf) nft add rule bridge faults out oifname "$port" counter drop ;;
		alone)
			nft add rule bridge faults between iifname "$port" counter drop
			nft add rule bridge faults between oifname "$port" counter drop
			;;
		uncontrolled)
			local controllers=$((base_port + 1))
			for end in "iifname $port tcp dport" "iifname $port tcp sport" "oifname $port tcp dport" "oifname $port tcp sport"; do
				nft add rule bridge faults between "$end" "$controllers" counter drop
			done
			;;
		esac
		;;
	full) dd if=/dev/zero of="$disk/filler" bs=1M status=none 2>/dev/null || true ;; # until it fails
	dead) # the ioctl shuts the file system down; its journal is not written
		perl -e 'open(my $disk, "<", $ARGV[0]) or die $!; my $mode = pack("I", 2); ioctl($disk, 0x8004587d, $mode) or die $!' "$disk"
		;;
	*) echo "no fault is called $fault" >&2; return 2 ;;
	esac
}

end() {
	local fault=$1 disk=$DISKS/$2 pid=$3
	case $fault in
	full)
		echo "$(($(stat -c %s "$disk/filler") >> 20)) MiB taken"
		rm "$disk/filler"
		;;
	dead)
		for _ in $(seq 100); do # the process ends by itself
			grep -q '^State:.*Z' "/proc/$pid/status" 2>/dev/null || [ ! -e "/proc/$pid" ] && break
			sleep 0.1
		done
		for _ in $(seq 200); do # the kernel releases the files of an io_uring a moment later
			umount "$disk" 2>/dev/null && break
			sleep 0.025
		done
		mount -o loop "$disk.img" "$disk"
		echo "1 process ended"
		;;
	*)
		nft list table bridge faults | awk '/counter/ { for (i = 1; i < NF; i++) if ($i == "packets") n += $(i + 1) } END { print n + 0, "packets dropped" }'
		nft delete table bridge faults
		;;
	esac
}

case ${1:-} in
begin | end)
	"$@"
	exit
	;;
esac

skip() { echo "network.sh: skipped: $*" >&2; exit 0; }

if [ -z "${DISKS:-}" ]; then
	[ "$(id -u)" = 0 ] || skip "network namespaces need root"
	for tool in ip nft unshare nsenter mkfs.ext4 perl; do
		command -v $tool >/dev/null || skip "$tool is missing (packages iproute2, nftables, util-linux, e2fsprogs, perl)"
	done
	unshare --net nft add table bridge faults 2>/dev/null || skip "the kernel has no nftables for bridges"
	DISKS=$(mktemp -d "${TMPDIR:-/tmp}/killloop-disks-XXXXXX")
	export DISKS
	unshare --mount --net --pid --fork --kill-child --mount-proc "$0" "$@" &
	trap 'kill -KILL $! 2>/dev/null || true; wait; rm -rf "$DISKS"' EXIT # also ends all processes in the namespace
	wait $!
	exit
fi

mkdir -p /run/netns
mount -t tmpfs tmpfs /run/netns
ip link set lo up
ip link add bridge type bridge
ip address add 10.75.0.100/24 dev bridge
ip link set bridge up
for node in 1 2 3; do
	ip netns add "n$node"
	ip link add "n$node" type veth peer name eth0 netns "n$node"
	ip link set "n$node" master bridge up
	ip -n "n$node" address add "10.75.0.$node/24" dev eth0
	ip -n "n$node" link set eth0 up
	ip -n "n$node" link set lo up
	truncate -s 2G "$DISKS/$node.img"
	mkfs.ext4 -q "$DISKS/$node.img"
	mkdir "$DISKS/$node"
	mount -o loop "$DISKS/$node.img" "$DISKS/$node"
	mkdir "$DISKS/$node/data"
done

case " $* " in
*" --faults"*) ;;
*) set -- --faults kill,kill@controller,pause,pause@controller,cut,cut@controller,deaf,mute,alone,alone@controller,uncontrolled,uncontrolled@controller,full,dead,roll "$@" ;;
esac
killloop=(go run ./bench/killloop)
[ -z "${KILLLOOP:-}" ] || killloop=("$KILLLOOP")
"${killloop[@]}" --nodes 3 --host '10.75.0.{node}' --port $base_port --fault-script "$0" \
	--cmd "nsenter --net=/run/netns/n{node} {binary} --node.id {node} --controller.quorum.voters {voters} --controller.listener.names CONTROLLER --listeners PLAINTEXT://{host}:{port},CONTROLLER://{host}:{controller} --default.replication.factor 3 --min.insync.replicas 2 --offsets.topic.replication.factor 3 --log.dirs $DISKS/{node}/data --io.backend {backend}" \
	"$@"
