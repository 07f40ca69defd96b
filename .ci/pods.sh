#!/usr/bin/env bash
# A Kubernetes node with a kubelet, containerd, kube-proxy, CoreDNS and local volumes, for the tests of the chart in real pods.
#
#   pods.sh check                        say what this machine lacks, and fail if it lacks anything
#   pods.sh up TOOLS                     start the node; TOOLS is the directory with Kubernetes, Helm and CoreDNS
#   pods.sh up-docker                    start the node with Docker instead of Kubernetes
#   pods.sh image TAG PROGRAM [SOURCE]   give the node the image kserver:TAG, made by the release tool of the checkout SOURCE
#   pods.sh run COMMAND...               run a command on the node, such as kubectl, helm or a test
#   pods.sh down                         stop the node and remove its files
#
# The files are in $PODS_DIR. The node has its own namespaces and no route out, and its cgroups are children of the caller's. It sees
# the kernel's settings read-only. Nothing inside is secured.
set -euo pipefail
self=$(realpath "$0")
export PODS_DIR=${PODS_DIR:-${TMPDIR:-/tmp}/kserver-pods}
dir=$PODS_DIR ip=10.77.0.1
controllers=(cpu cpuacct cpuset memory devices freezer blkio pids systemd)
export KUBECONFIG=$dir/kubeconfig DOCKER_HOST=unix://$dir/docker.sock PATH=$dir/tools:$PATH

fail() { echo "$*"; exit 1; }

retry() {
	for _ in $(seq 300); do "$@" >/dev/null 2>&1 && return || sleep 1; done
	tail -n 20 "$dir"/log/*.log
	fail "timed out: $*"
}

join_cgroups() { while read -r group; do echo $BASHPID >"$group/cgroup.procs"; done <"$dir/cgroups"; }

init_pid() { pgrep --parent "$(cat "$dir/pid")"; }

check() {
	[ "$(id -u)" = 0 ] || fail "it needs root"
	for c in "${controllers[@]}"; do
		grep -qE "^[0-9]+:(name=)?$c:" /proc/self/cgroup || fail "it needs cgroup v1, with a hierarchy of its own for $c"
	done
	unshare --mount --net --pid --cgroup --fork true 2>/dev/null || fail "it may not create namespaces"
}

run() (
	join_cgroups
	exec nsenter --target "$(init_pid)" --mount --net --pid --uts --ipc --cgroup --wdns="$PWD" env HOME="$dir" "$@"
)

image() {
	local source=${3:-${self%/*}/..}
	go run -C "$source/release" ./image "$1" 0 container.properties "$dir/image.tar" "$(go env GOARCH)=$(realpath "$2")"
	run ctr --namespace k8s.io images import "$dir/image.tar" >/dev/null
}

configure() {
	mkdir -p "$dir"/{log,lib,cni,volumes}
	echo "test,admin,admin,system:masters" >"$dir/tokens"
	openssl genrsa -out "$dir/accounts.key" 2048 2>/dev/null
	openssl req -x509 -key "$dir/accounts.key" -subj /CN=kubernetes -addext "subjectAltName=IP:$ip" -days 7 -out "$dir/api.crt"
	(umask 077 && cat >"$KUBECONFIG") <<-END
	{"apiVersion": "v1", "kind": "Config", "current-context": "pods", "users": [{"name": "admin", "user": {"token": "test"}}],
	 "clusters": [{"name": "pods", "cluster": {"server": "https://$ip:6443", "certificate-authority": "$dir/api.crt"}}],
	 "contexts": [{"name": "pods", "context": {"cluster": "pods", "user": "admin"}}]}
	END
	cat >"$dir/containerd.toml" <<-END
	version = 2
	disabled_plugins = ["io.containerd.internal.v1.opt"]
	[plugins."io.containerd.grpc.v1.cri"]
	sandbox_image = "docker.io/library/kserver:pause"
	restrict_oom_score_adj = true
	disable_apparmor = true
	cni = {bin_dir = "/usr/lib/cni", conf_dir = "$dir/cni"}
	END
	cat >"$dir/cni/pods.conflist" <<-END
	{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "pods0", "isGateway": true, "hairpinMode": true,
	 "ipam": {"type": "host-local", "subnet": "10.77.0.0/24", "routes": [{"dst": "10.0.0.0/8"}]}}]}
	END
	cat >"$dir/kubelet.json" <<-END
	{"apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration", "protectKernelDefaults": true,
	 "authentication": {"anonymous": {"enabled": true}, "webhook": {"enabled": false}}, "authorization": {"mode": "AlwaysAllow"},
	 "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock", "cgroupDriver": "cgroupfs", "oomScoreAdj": 0,
	 "maxOpenFiles": $(ulimit -Hn), "failSwapOn": false, "clusterDNS": ["$ip"], "clusterDomain": "cluster.local", "resolvConf": "",
	 "volumePluginDir": "/var/lib/kubelet/plugins", "imageGCHighThresholdPercent": 100, "evictionHard": {"memory.available": "100Mi"}}
	END
	# Answers are cached for 30 seconds, as in most clusters.
	cat >"$dir/Corefile" <<-END
	.:53 {
		kubernetes cluster.local in-addr.arpa {
			kubeconfig $KUBECONFIG pods
			ttl 30
		}
		cache 30
	}
	END
	echo "nameserver $ip" >"$dir/resolv.conf"
	echo 'package main; import "time"; func main() { time.Sleep(1 << 62) }' >"$dir/pause.go" # keeps the namespaces of a pod open
	CGO_ENABLED=0 go build -o "$dir/pause" "$dir/pause.go"
}

# init is process 1 of the node. When it ends, the kernel ends all other processes, and drops the mounts and the interfaces.
init() {
	mount --make-rshared /
	mount -t tmpfs tmpfs /run
	mount -t tmpfs tmpfs /dev/shm
	for d in lib log; do mount --bind "$dir/$d" /var/$d; done
	mount --bind "$dir/resolv.conf" /etc/resolv.conf
	mount -t sysfs -o ro sysfs /sys
	mount -t tmpfs tmpfs /sys/fs/cgroup
	for c in "${controllers[@]}"; do
		mkdir "/sys/fs/cgroup/$c"
		mount -t cgroup -o "${c/systemd/none,name=systemd}" cgroup "/sys/fs/cgroup/$c"
	done
	mount --bind /proc/sys/net /proc/sys/net
	mount --rbind /proc/sys /proc/sys
	mount -o remount,bind,ro /proc/sys
	[ ! -w /proc/sys/kernel/panic ]
	# The kubelet insists on these values. It gets them from plain files, and the machine keeps its own.
	for s in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1; do
		echo "${s#*=}" >"/run/${s//[\/=]/-}"
		mount --bind -o ro "/run/${s//[\/=]/-}" "/proc/sys/${s%=*}"
	done
	hostname node
	ip link set lo up
	ip link add pods0 address 02:00:0a:4d:00:01 type bridge
	ip address add $ip/24 dev pods0
	ip link set pods0 up
	ip route add 10.96.0.0/24 dev pods0
	touch "$dir/isolated"
	while :; do sleep 3600 & wait; done
}

daemon() { (cd "$dir" && run setsid "$@") >"$dir/log/$1.log" 2>&1 </dev/null & }

volumes() {
	echo '{"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "provisioner": "kubernetes.io/no-provisioner",
		"metadata": {"name": "local", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}}'
	for i in $(seq 60); do
		install -d -m 700 "$dir/volumes/$i/lost+found" # as on a new ext4 volume
		echo '{"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "local-'"$i"'"}, "spec": {"storageClassName": "local",
			"capacity": {"storage": "100Gi"}, "accessModes": ["ReadWriteOnce"], "local": {"path": "'"$dir/volumes/$i"'"}, "nodeAffinity":
			{"required": {"nodeSelectorTerms": [{"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}]}}}}'
	done
}

# isolate starts a node that runs nothing yet.
isolate() {
	check
	[ ! -e "$dir/cgroups" ] || fail "a node is running in $dir: run down first"
	configure
	for c in "${controllers[@]}"; do
		parent=/sys/fs/cgroup/$c$(sed -nE "s/^[0-9]+:(name=)?$c://p" /proc/self/cgroup)
		mkdir "$parent/kserver-pods-$$"
		echo "$parent/kserver-pods-$$" >>"$dir/cgroups"
		[ "$c" != cpuset ] || for f in cpus mems; do cat "$parent/cpuset.$f" >"$parent/kserver-pods-$$/cpuset.$f"; done
	done
	(
		join_cgroups
		echo $BASHPID >"$dir/pid"
		exec setsid unshare --mount --net --pid --uts --ipc --cgroup --kill-child --mount-proc "$self" init
	) >"$dir/log/init.log" 2>&1 </dev/null &
	retry test -e "$dir/isolated"
}

up-docker() {
	isolate
	echo "{\"deprecated-key-path\": \"$dir/key.json\"}" >"$dir/docker.json" # Docker 20 would write the key to /etc
	daemon containerd --config containerd.toml
	retry run ctr version
	daemon dockerd --config-file docker.json --host "$DOCKER_HOST" --containerd /run/containerd/containerd.sock
	retry run docker version
}

up() {
	isolate
	ln -sfn "$(realpath "$1")" "$dir/tools"
	daemon containerd --config containerd.toml
	daemon etcd --data-dir /run/etcd
	daemon kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $ip --tls-cert-file api.crt \
		--tls-private-key-file accounts.key --token-auth-file tokens --authorization-mode RBAC --service-cluster-ip-range 10.96.0.0/24 \
		--kubelet-preferred-address-types InternalIP --feature-gates PodTopologyLabelsAdmission=true \
		--service-account-issuer pods --service-account-key-file accounts.key --service-account-signing-key-file accounts.key
	retry run ctr version
	image pause "$dir/pause"
	retry run kubectl get --raw /readyz
	daemon kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 \
		--service-account-private-key-file accounts.key --flex-volume-plugin-dir /var/lib/kubelet/plugins
	daemon kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
	daemon kubelet --kubeconfig kubeconfig --config kubelet.json --node-ip $ip --node-labels topology.kubernetes.io/zone=zone-0
	daemon kube-proxy --kubeconfig kubeconfig --conntrack-max-per-core 0 --oom-score-adj 0
	daemon coredns -conf Corefile
	volumes | run kubectl apply -f - >/dev/null
	retry run kubectl wait --for condition=Ready node/node
}

remove_cgroup() { [ ! -e "$1" ] || find "$1" -depth -type d -delete; }

down() {
	[ -e "$dir/tokens" ] || return 0 # this script has not made the directory
	if [ -e "$dir/cgroups" ]; then
		if pid=$(init_pid) && grep -q /kserver-pods- "/proc/$pid/cgroup"; then kill -KILL "$pid"; fi
		while read -r group; do retry remove_cgroup "$group"; done <"$dir/cgroups"
	fi
	rm -rf --one-file-system "$dir"
}

case ${1:-} in
check | up | up-docker | image | run | down) "$@" ;;
init) [ $$ = 1 ] && init ;;
*) sed -n '2,/^set /s/^# \?//p' "$self" >&2; exit 2 ;;
esac
