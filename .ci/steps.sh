# The steps of .ci/run. The step NAME is the function step_NAME. It runs in a subshell with errexit, in the root of
# the repository. $work is a temporary directory that all steps of a run share.
#
# Each set of build flags compiles the packages again, so a new step should use one of these:
#
#   plain     Go's defaults, as in README.md
#   checked   plain, with assertions and planted bugs (checked_test); only the packages above those are compiled again
#   race      checked, with the race detector (race_test)
#   shipped   static and without paths, as a release; only for the steps that need an image or a package (ship)

staticcheck=honnef.co/go/tools/cmd/staticcheck@v0.8.2
mypy=(mypy==1.18.2 mypy_extensions==1.2.0 pathspec==1.1.1)
helm=kubernetes-helm=4.2.0
actionlint=actionlint=1.7.12
largest_binary=$((64 * 1024 * 1024))

# The giouring back-end uses internals of the runtime, which the linker forbids by default.
giouring=(-tags giouring,e2e -ldflags=-checklinkname=0)

# The step race leaves out two sets of packages that are slow under the race detector. ./cluster exercises most of their code.
# race-core runs the first set if one of them has changed. race-rest runs the second: tools, netio, and code on one goroutine.
# A package of the second set whose own files have changed is raced by the step race too.
core_packages='(engine|cluster/control/controller|cmd/kserver)'
rarely_raced='^kserver/(bench|cmd/kbench|netio$|protocol|cluster/(adopt|sim)|internal/checks/(manual|obeyed|rules)|schema/(avro|jsonschema|protobuf))'
rarely_raced+='|^kserver/cluster/(replica|control/(quorum|balancer/planner))$' # sweeps runs their tests with assertions
# These tests repeat steps that other tests race too, and take minutes with the race detector. Only race-rest races them.
long_tests='BucketLevelsOffInAMonth|MillionClients|OwnChangeTakesSeveralBatches'
long_tests+='|Crash(AfterEveryOperation|DuringCompaction|DuringMove|WithJournal|WithMixedRounds)' # sweeps runs these with assertions

# files PATTERN... lists the matching files of the working tree that git does not ignore.
files() {
	git ls-files --cached --others --exclude-standard -- "$@" | while read -r file; do
		[ ! -e "$file" ] || echo "$file"
	done
}

# modules lists the directories that have a go.mod, the root first.
modules() { git ls-files 'go.mod' '*/go.mod' | sed 's#/*go.mod$##; s#^$#.#' | sort; }

# in_module DIRECTORY COMMAND... runs a command in a module. The interop suite links librdkafka.
in_module() (
	cd "$1"
	[ "$1" != interop ] || export CGO_ENABLED=1
	"${@:2}"
)

# go_test is "go test" with its usual output. It also records the time of each test for the summary.
go_test() { go test -json "$@" | python3 "$root/.ci/test_output.py" "$step" "$work/test-times"; }

checked=(-tags invariants,e2e -vet=off -timeout 30m) # the step vet has vetted the tests

checked_test() { go_test "${checked[@]}" "$@"; }

# idle_test is checked_test for the idle lane, which may get little CPU time until the other lanes have finished.
idle_test() { checked_test -timeout 4h "$@"; }

# race_test adds the race detector. No other build can share its packages, so it omits debug information.
race_test() {
	command -v "$(go env CC)" >/dev/null || { echo "the race detector needs a C compiler: apt-get install gcc"; return 1; }
	CGO_ENABLED=1 go_test "${checked[@]}" -race -gcflags=all=-dwarf=false -parallel "$(nproc)" "$@"
}

# affected_among GREP_ARGUMENT... prints the affected packages that grep selects.
affected_among() { [ -z "$affected" ] || go list $affected | grep -E "$@" || true; }

# race_packages PACKAGE... runs race_test on the packages, if there are any. The planted bugs have their own step.
race_packages() { [ $# = 0 ] || race_test -skip "^Test(Planted.*|$long_tests)\$" "$@"; }

# ship FILE builds kserver as a release does: one static file without symbols.
ship() {
	CGO_ENABLED=0 go build -trimpath -ldflags '-s -w' -o "$1" ./cmd/kserver
	# An ELF file that names an interpreter is not static.
	if command -v readelf >/dev/null; then
		! readelf -l "$1" | grep -q INTERP || { echo "the binary is not static"; return 1; }
	fi
}

# lint PACKAGE... runs staticcheck, which spends much of its time collecting garbage by default.
lint() { GOGC=400 go run "$staticcheck" -tags e2e "$@"; }

need_binary() { [ -x "$work/kserver" ] || step_binary; }

need_killloop() {
	need_binary
	[ -x "$work/killloop" ] && return
	go build -o "$work/killloop-$step" ./bench/killloop # another lane may be building it, or running it
	mv "$work/killloop-$step" "$work/killloop"
}

# need_commands COMMAND:PACKAGE... installs the Debian packages of the commands that are missing. Without root or
# apt-get it does nothing, and the program that needs them skips its run or fails.
need_commands() {
	local pair packages=()
	for pair in "$@"; do command -v "${pair%:*}" >/dev/null || packages+=("${pair#*:}"); done
	[ ${#packages[@]} -gt 0 ] && [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null || return 0
	apt-get update -q
	DEBIAN_FRONTEND=noninteractive apt-get install -q -y --no-install-recommends "${packages[@]}"
}

# differential BACKEND [FLAG...] sends some 1,200 scripts of requests and compares the responses with those recorded
# from Apache Kafka, except for the listed differences.
differential() {
	need_binary
	unset KSERVER_ENDPOINT
	KSERVER_BINARY="$work/kserver" KSERVER_IO_BACKEND=$1 in_module interop go_test -count=1 ./differential "${@:2}"
}

# simulate FIRST COUNT [FLAG...] runs clusters in virtual time, with faults. A seed always gives the same history.
simulate() {
	echo "$2 seeds from $1 ${*:3}"
	idle_test ./cluster/sim -run '^TestSeeds$' -sim.seed "$1" -sim.seeds "$2" "${@:3}"
}

# simulate_links FIRST COUNT runs pairs of clusters that a link joins. 24 seeds have a crash of each role at each step of a promotion.
simulate_links() { idle_test ./cluster/sim -run '^TestLinks$' -sim.seed "$1" -sim.seeds "$2"; }

# generate FLAG... sends generated requests to a broker that checks its invariants, in numbered rounds of 1,000.
generate() {
	checked_test ./cluster "$@" \
		-protocolfuzz.requests "${PROTOCOL_FUZZ_REQUESTS:-40000}" -protocolfuzz.seed "${PROTOCOL_FUZZ_SEED:-1}"
}

# ---- The steps of .ci/run quick. $affected holds the packages, and $affected_modules the other modules.

step_quick-vet() {
	local m
	[ -z "$affected" ] || go vet $affected
	for m in $affected_modules; do
		in_module "$m" go vet ./...
	done
}

step_quick-lint() { [ -z "$affected" ] || lint $affected; }

step_quick-test() { [ -z "$affected" ] || go test -short -vet=off $affected; }

# ---- The default steps.

step_format() {
	local wrong
	wrong=$(files '*.go' | xargs -r gofmt -l)
	[ -z "$wrong" ] || { echo "not formatted, run gofmt -w on:"; echo "$wrong"; return 1; }
	wrong=$(git diff --unified=0 "$(base_commit)" -- '*.go' ':!cluster/api/handlers/table.go' | # it has one line for each request
		awk '/^\+\+\+ / { file = substr($2, 3) } /^\+/ && length > 141 { print file }')
	[ -z "$wrong" ] || { echo "changed lines are wider than 140 columns in:"; uniq <<<"$wrong"; return 1; }
	files '*.sh' .ci/run | xargs -r -n 1 bash -n
}

step_modules() {
	local m
	for m in $(modules); do
		# go mod verify fails for a module that is replaced by a directory. A build still verifies the other modules.
		(cd "$m" && { grep -q '=> \.' go.mod || go mod verify; } && go mod tidy -diff)
	done
}

step_vet() {
	local m
	for m in $(modules); do
		in_module "$m" go vet ./...
	done
}

step_lint() { lint ./...; }

# The type check of the Python code outside tests.
step_python() {
	python3 -m venv "$work/venv"
	"$work/venv/bin/pip" install -q --disable-pip-version-check -c interop/python/constraints.txt "${mypy[@]}" \
		"$(sed -n 's/^confluent-kafka.*==/confluent-kafka==/p' interop/python/requirements.txt)"
	"$work/venv/bin/mypy" --strict --cache-dir "$work/mypy" .ci/*.py bench/incidents/clients/*.py
}

# Compiles what the lanes share. The step vet checks the other modules.
step_build() { go build ./...; }

step_binary() {
	go build -ldflags '-s -w' -o "$work/kserver" ./cmd/kserver
	local size cgo
	size=$(stat -c %s "$work/kserver")
	echo "kserver is $size bytes"
	[ "$size" -lt "$largest_binary" ] || { echo "more than $largest_binary bytes"; return 1; }
	cgo=$(CGO_ENABLED=1 go list -deps -f '{{if and .CgoFiles (not .Standard)}}{{.ImportPath}}{{end}}' ./cmd/...)
	[ -z "$cgo" ] || { echo "a release is static, but these packages use cgo: $cgo"; return 1; }
	"$work/kserver" version
	"$work/kserver" --print-config >"$work/printed.properties"
	"$work/kserver" --config "$work/printed.properties" --print-config >/dev/null
}

# The program starts without configuration, responds on its port, and shuts down cleanly.
step_smoke() {
	need_binary
	local pid port
	"$work/kserver" --listeners PLAINTEXT://127.0.0.1:0 --log.dirs "$work/data" >"$work/smoke.out" 2>"$work/smoke.log" &
	pid=$!
	for _ in $(seq 100); do
		port=$(sed -n 's#^listening .*PLAINTEXT://127.0.0.1:\([0-9]*\).*#\1#p' "$work/smoke.out")
		[ -z "$port" ] || break
		kill -0 "$pid" || { cat "$work/smoke.log"; return 1; }
		sleep 0.1
	done
	cat "$work/smoke.out"
	[ -n "$port" ] || { cat "$work/smoke.log"; return 1; }
	python3 - "$port" <<-'PY'
	import socket, struct, sys
	s = socket.create_connection(("127.0.0.1", int(sys.argv[1])), timeout=10)
	request = struct.pack(">hhih", 18, 0, 7, -1)  # ApiVersions v0, correlation id 7, no client id
	s.sendall(struct.pack(">i", len(request)) + request)
	size, = struct.unpack(">i", s.recv(4, socket.MSG_WAITALL))
	correlation, code = struct.unpack(">ih", s.recv(size, socket.MSG_WAITALL)[:6])
	assert (correlation, code) == (7, 0), (correlation, code)
	PY
	kill -TERM "$pid"
	wait "$pid" || { echo "exit code $?"; cat "$work/smoke.log"; return 1; }
	[ -e "$work/data/.kafka_cleanshutdown" ] || { echo "the data directory is not marked clean"; ls -la "$work/data"; return 1; }
}

# The first test command of README.md, without the checks that the step vet makes.
step_test() { go_test -tags= -vet=off -timeout 20m ./...; }

# What the tag e2e adds to the step test. Only the manual's examples with Kafka's tools may be skipped: interop-rest runs those.
step_e2e() {
	need_commands curl:curl jq:jq kcat:kcat openssl:openssl
	local tagged names
	tagged=$(files '*_test.go' | xargs grep -l '^//go:build e2e')
	names=$(sed -nE 's/^func ((Test|Fuzz|Example)\w*)\(.*/\1/p' $tagged | sort -u | paste -sd '|')
	REQUIRED_TOOLS='curl|jq|kcat|openssl' go_test -vet=off -timeout 20m -run "^($names)\$" $(dirname $tagged | sort -u | sed 's#^#./#')
}

step_differential() { differential io_uring; }

# Real clients against the program.
step_interop() {
	need_binary
	KSERVER_BINARY="$work/kserver" interop/run.sh --part clients
}

# Single sign-on and groups, with Keycloak and Chromium.
step_teams() {
	need_binary
	KSERVER_BINARY="$work/kserver" interop/run.sh --part teams
}

# A cluster of the last release is upgraded node by node under load, after controlled shutdowns and after crashes.
step_upgrade() {
	need_binary
	KSERVER_BINARY="$work/kserver" interop/run.sh --part upgrade
}

# Three nodes under load, with kill -9 and a controlled shutdown. Writes resume, no acknowledged record is lost or
# duplicated, and a consumer group misses nothing. One of two log directories is isolated, so both append paths are used.
step_failover() {
	need_killloop
	"$work/killloop" --binary "$work/kserver" --nodes 3 --log-dirs 2 -n 1 --faults kill,kill@controller,stop@controller \
		--transactions 3 --dir "$work"
}

step_clean() {
	local left
	left=$(git status --porcelain)
	[ -z "$left" ] || { echo "the run left changes in the tree:"; echo "$left"; return 1; }
}

# ---- The chosen steps, which the default run adds if the change affects them.

# Tiered storage on a real MinIO: the contract of the object store, then three nodes whose leaders are killed in uploads.
step_tiered() {
	command -v micromamba >/dev/null || { echo "this step installs MinIO and rclone from conda-forge, and needs micromamba"; return 1; }
	need_binary
	micromamba create -y -q -p "$work/s3" -c conda-forge minio-server=2025.01.20.14.49.07 minio-client=2025.08.13.08.35.41 rclone=1.73.3
	local PATH=$PATH:$work/s3/bin
	go_test -count=1 ./engine/objstore/s3 ./cluster/tier/stores
	KSERVER_BINARY="$work/kserver" interop/run.sh --part tiered
}

# The schema registry with Confluent's serializers and while nodes are killed, and Avro's verdicts against Java's.
step_registry() {
	need_binary
	interop/install.sh
	INTEROP_REQUIRE_ALL=1 KSERVER_BINARY="$work/kserver" in_module interop go_test -count=1 ./registry/...
}

# A running cluster of Apache Kafka becomes kserver, node by node, under load.
step_migration() {
	need_binary
	KSERVER_BINARY="$work/kserver" interop/run.sh --part migration
}

# A cluster link mirrors Apache Kafka while brokers are killed, and real clients move to the mirrors.
step_link() {
	need_binary
	KSERVER_BINARY="$work/kserver" interop/run.sh --part link
}

# The type check of the console's JavaScript and of its browser tests.
step_javascript() { web/console/browser/run.sh --types; }

# The affected packages that have sweeps, with all their cases. The steps planted and simulation run the tests that it skips.
step_sweeps() {
	local packages
	packages=$(go list -f '{{.ImportPath}} {{.TestImports}} {{.XTestImports}}' $affected | awk '/ .*(testkit\/sweep|logtest)/ { print $1 }')
	echo "to repeat a test: FULL_SWEEPS=1 go test -tags invariants,e2e -run TEST PACKAGE"
	[ -z "$packages" ] || FULL_SWEEPS=1 checked_test -skip '^Test(Planted|Seeds$|Links$)' $packages
}

step_simulation() {
	simulate "${SIM_SEED:-0}" "${SIM_SEEDS:-50}"
	simulate_links "${SIM_SEED:-0}" "${SIM_SEEDS:-24}"
}

# Rounds 0 to 9 of the generated requests.
step_protocol-fuzz() { generate -run '^TestProtocolFuzzing$/^generated$/^.$'; }

step_race() {
	race_packages $(affected_among -v "$rarely_raced|^kserver/$core_packages\$") $(grep -E "$rarely_raced" <<<"$edited")
}

step_race-core() { race_packages $(affected_among "^kserver/$core_packages\$"); }

# Real processes on small file systems that fill up or die. It needs root and loop devices.
step_disks() {
	need_commands mkfs.ext4:e2fsprogs mkfs.xfs:xfsprogs mkfs.btrfs:btrfs-progs
	go test -count=1 -v -timeout 30m -run TestSmallDisk ./cmd/kserver -mounts | sed 's/^.*: skipped:/skipped:/'
}

# Checks that the fault tests can fail: each planted bug must be found by one of them.
step_planted() { idle_test -run '^TestPlanted' ./engine ./cluster/sim; }

# The second io_uring back-end must agree with our encoding of every SQE, and pass the tests of netio.
step_giouring() {
	go vet -tags giouring,e2e ./netio/...
	FULL_SWEEPS=1 go test "${giouring[@]}" -parallel 1 ./netio/... # so each test counts its descriptors
}

# The alerts fire when they should, and each panel of the dashboard has data when Prometheus scrapes a cluster. Debian's
# package is only unpacked, so its service does not start.
step_monitoring() {
	local PATH=$PATH
	if ! command -v prometheus >/dev/null; then
		command -v apt-get >/dev/null || { echo "skipped: there is neither prometheus nor apt-get"; return 0; }
		(cd "$work" && { apt-get download prometheus || { apt-get update -q && apt-get download prometheus; }; })
		dpkg -x "$work"/prometheus_*.deb "$work/prometheus"
		PATH="$work/prometheus/usr/bin:$PATH"
	fi
	promtool check rules monitoring/alerts.yaml monitoring/jmx_names.yaml
	promtool test rules monitoring/alerts_test.yaml monitoring/jmx_names_test.yaml
	go test -count=1 -v -run '^TestPrometheus$' ./cluster
}

# Builds the release for this architecture, then installs, uses and removes its deb as a user would.
step_package() {
	ARCHES=$(go env GOARCH) release/build.sh 0.0.0 "$work/dist"
	flock -o "$work/apt.lock" release/check.sh "$work"/dist/*.deb # dpkg does not wait for another lane's apt-get
}

# The console in Chromium: keyboard, screen readers, narrow screens, both colour schemes.
step_console() {
	need_binary
	KSERVER_BINARY="$work/kserver" web/console/browser/run.sh
}

# The Helm chart against a real Kubernetes control plane, with each pod run as a kserver process.
step_helm() {
	command -v micromamba >/dev/null || { echo "this step installs helm and Kubernetes from conda-forge, and needs micromamba"; return 1; }
	ship "$work/kserver-helm"
	micromamba create -y -q -p "$work/kubernetes" -c conda-forge "$helm" kubernetes-server=1.34.3 etcd=3.4.16
	go_test -count=1 -timeout 30m ./internal/checks/chart -tools "$work/kubernetes/bin" -kserver "$work/kserver-helm"
}

# Both images under Docker: Testcontainers in four languages, health checks, and the compose file of the manual.
step_containers() {
	local lack name
	lack=$(.ci/pods.sh check) || { echo "skipped: $lack"; return 0; }
	need_binary
	need_commands dockerd:docker.io docker-compose:docker-compose skopeo:skopeo ip:iproute2 openssl:openssl pgrep:procps
	interop/containers/install.sh "$work/containers"
	ARCHES=$(go env GOARCH) release/build.sh 1.2.3 "$work/images"
	export PODS_DIR=$work/docker
	trap '.ci/pods.sh down' EXIT
	.ci/pods.sh up-docker
	for name in kserver kserver-test; do
		.ci/pods.sh run skopeo copy --quiet --dest-daemon-host "unix://$PODS_DIR/docker.sock" \
			"oci-archive:$work/images/$name-v1.2.3-oci.tar:1.2.3" "docker-daemon:$name:1.2.3"
	done
	KSERVER_BINARY="$work/kserver" .ci/pods.sh run interop/containers/run.sh "$work/containers"
}

step_selftest() { .ci/selftest.sh; }

# The syntax, the expressions and the scripts of the GitHub workflow.
step_workflow() {
	command -v micromamba >/dev/null || { echo "this step installs actionlint from conda-forge, and needs micromamba"; return 1; }
	micromamba create -y -q -p "$work/actionlint" -c conda-forge "$actionlint" shellcheck
	PATH=$work/actionlint/bin:$PATH actionlint
}

# ---- The steps that .ci/run all adds. A step NAME-rest runs what the default step NAME leaves out.

# The packages and the tests that race and race-core leave out. The last command runs some sweeps in full.
step_race-rest() {
	local status=0
	race_packages $(affected_among "$rarely_raced") || status=1
	race_test -run "^Test($long_tests)\$" ./engine{,/internal/cleaner} ./cluster/{tier,api/usage,control/controller} || status=1
	FULL_SWEEPS=1 race_test ./cluster/sim ./netio \
		-run '^Test(AllDisksHangRepeatedly|ControlledStop|HungDisk|LateMarkers|LostQuorum|MixedAnswers)$' || status=1
	return $status
}

# The sweeps that read logs, in the plain build, which reuses ranges. Then all cases of the tests that
# catch the planted bugs, which must find nothing without one.
step_sweeps-rest() {
	export FULL_SWEEPS=1
	echo "to repeat a test, set FULL_SWEEPS=1 and -tags e2e"
	go_test -vet=off -timeout 30m ./engine{,/internal/{partlog,cleaner}} ./cluster/replica ./cluster/sim
	checked_test -run '^TestPlanted' ./engine
}

step_simulation-rest() {
	simulate 50 400 # so many also show that each incident occurs
	simulate 200 50 -sim.tiered
	simulate_links 24 96
}

# Histories that have not run before: the seeds come from the commit's hash. A failure prints the command that repeats it.
step_simulation-new() {
	local first=$((16#$(git rev-parse HEAD | cut -c 1-10)))
	simulate $first 60
	simulate $((first + 60)) 20 -sim.tiered
	simulate_links $first 24
}

# More bursts of malformed requests under the race detector, and the rounds of generated requests from 10 on.
step_protocol-fuzz-rest() {
	race_test -count=1 ./cluster -run '^TestProtocolFuzzing$' -skip '^TestProtocolFuzzing$/^generated$' \
		-protocolfuzz.bursts "${PROTOCOL_FUZZ_BURSTS:-1000}" -protocolfuzz.seed "${PROTOCOL_FUZZ_SEED:-1}"
	generate -run '^TestProtocolFuzzing$/^generated$/^..'
}

# Fuzzes each decoder for a few seconds, or for FUZZ_TIME (such as 10m). "go test" replays earlier findings. A new
# finding leaves its input in testdata/fuzz, which also fails the step clean.
step_fuzz() {
	local cache dir target
	cache=$(go env GOCACHE)/fuzz/kserver
	git grep -l '^func Fuzz' -- '*_test.go' ':!interop' | xargs -n 1 dirname | sort -u | while read -r dir; do
		go test -c -fuzz=. -o "$work/fuzz.test" "./$dir" # once for all targets of the package
		sed -n 's/^func \(Fuzz[A-Za-z0-9_]*\)(f \*testing\.F).*/\1/p' "$dir"/*_test.go | while read -r target; do
			echo "$dir $target"
			if ! (cd "$dir" && "$work/fuzz.test" -test.run '^$' -test.fuzz "^$target\$" -test.fuzztime "${FUZZ_TIME:-2s}" \
				-test.fuzzminimizetime 10x -test.fuzzcachedir "$cache/$dir") </dev/null >"$work/fuzz.out" 2>&1; then
				cat "$work/fuzz.out"
				# On a loaded machine, the end of the fuzzing time is sometimes reported as a failure without an input.
				if grep -q 'Failing input' "$work/fuzz.out" || ! grep -q 'context deadline exceeded' "$work/fuzz.out"; then
					return 1
				fi
			fi
			sed -n '/execs/h; ${g; p}' "$work/fuzz.out"
		done
	done
}

# kill -9 under load: no acknowledged record is lost or duplicated, and transactions are atomic. The restart time is
# not checked here; bench/start measures it.
step_kill() {
	need_binary
	local backend dirs
	for backend in io_uring epoll; do
		for dirs in 1 3; do
			go run ./bench/killloop --binary "$work/kserver" --backend "$backend" --log-dirs $dirs -n "${KILL_CYCLES:-10}" \
				--transactions 3 --max-restart 0 --dir "$work"
		done
	done
}

can_cut_network() {
	unshare --net nft add table bridge faults 2>/dev/null || { echo "skipped: needs root and nftables for bridges"; return 1; }
}

# The checks of failover, with network partitions, pauses, full and failed disks, and rolling restarts. It needs root.
step_failover-rest() {
	need_killloop
	need_commands nft:nftables ip:iproute2 mkfs.ext4:e2fsprogs
	can_cut_network || return 0
	"$work/killloop" --binary "$work/kserver" --nodes 3 --isolated -n "${FAULT_ROUNDS:-1}" \
		--rate 5000 --transactions 3 --dir "$work"
}

# The incidents of docs/cluster/failures.md, with three client libraries. It needs root.
step_incidents() {
	need_binary
	need_commands nft:nftables ip:iproute2
	can_cut_network || return 0
	go run ./bench/incidents --binary "$work/kserver" --systems kserver --parallel 3 --dir "$work"
}

# Power losses of one node and in a cluster of three, in both flush modes, while topics are created, reassigned and
# deleted. It needs root and loop devices.
step_power-loss() {
	need_killloop
	need_commands mkfs.ext4:e2fsprogs mkfs.xfs:xfsprogs
	local fs flags cycles=${POWER_CYCLES:-12} rounds=${POWER_ROUNDS:-2}
	for fs in ext4 xfs; do
		for flags in "-n $cycles --transactions 3" "-n $cycles --transactions 3 --journal-disk" "-n $cycles --unsynced" \
			"-n $cycles --transactions 3 --log-dirs 3" "-n $cycles --unsynced --log-dirs 3" \
			"-n $rounds --transactions 3 --nodes 3 --faults power,blackout --log-dirs 2" \
			"-n $rounds --transactions 3 --nodes 3 --faults power,power@controller,blackout" \
			"-n $rounds --transactions 3 --nodes 3 --faults power,power@controller --unsynced"; do
			echo "killloop --power-loss $fs $flags"
			"$work/killloop" --binary "$work/kserver" --power-loss $fs $flags --churn 4 --journal-bytes $((8 << 20)) \
				--rate 2000 --min-up 500ms --max-up 3s --max-restart 0 --dir "$work"
		done
	done
}

# Misbehaving clients must not harm a well-behaved client. Another HOSTILE_SEED tries other inputs.
step_hostile() {
	need_binary
	local backend
	for backend in io_uring epoll; do
		go run ./bench/hostile --binary "$work/kserver" --backend "$backend" --inputs "${HOSTILE_INPUTS:-20000}" \
			--seed "${HOSTILE_SEED:-1}" --dir "$work"
	done
}

# Minutes of mixed load: every record is correct, and memory, descriptors, goroutines and disk usage do not grow. Resident memory takes
# the warm-up to level off. Latency is not checked, because other lanes share the machine.
step_soak() {
	need_binary
	go run ./bench/soak --binary "$work/kserver" --warm-up 2m --duration "${SOAK_TIME:-2m}" --report 10s --max-p99-ratio 0 --dir "$work"
}

# A server with the second io_uring back-end responds like the usual one.
step_giouring-rest() {
	go build "${giouring[@]}" -o "$work/kserver-giouring" ./cmd/kserver
	unset KSERVER_ENDPOINT
	KSERVER_BINARY="$work/kserver-giouring" KSERVER_IO_BACKEND=io_uring in_module interop go_test -count=1 ./differential
}

# The programs and tests of the other modules. The tests of interop have their own steps.
step_modules-rest() {
	local m
	for m in $(modules | grep -vxE '\.|interop(/.*)?'); do
		in_module "$m" go build -o /dev/null ./... # without -o, a module with one program would leave it in the tree
		in_module "$m" go_test ./...
	done
}

# The other back-end, and a node in a cluster of three.
step_differential-rest() {
	differential epoll
	differential "${KSERVER_IO_BACKEND:-}" -nodes 3
}

# The chart and the image in real pods, under load: restarts, resizing, lost volumes and the upgrade from the last release.
step_pods() {
	local lack last
	read -r last _ < <(tail -n 1 release/releases.txt)
	lack=$(.ci/pods.sh check) || { echo "skipped: $lack"; return 0; }
	command -v micromamba >/dev/null || { echo "this step installs helm and Kubernetes from conda-forge, and needs micromamba"; return 1; }
	ship "$work/kserver-pods"
	need_commands containerd:containerd runc:runc /usr/lib/cni/bridge:containernetworking-plugins etcd:etcd-server iptables:iptables \
		conntrack:conntrack ip:iproute2 openssl:openssl pgrep:procps
	micromamba create -y -q -p "$work/node" -c conda-forge kubernetes-{server,node,client}=1.34.3 "$helm" coredns=1.8.4
	mkdir "$work/last"
	git archive $last | tar -x -C "$work/last"
	(cd "$work/last" && ship kserver)
	export PODS_DIR=$work/pods
	trap '.ci/pods.sh down' EXIT
	.ci/pods.sh up "$work/node/bin"
	.ci/pods.sh image test "$work/kserver-pods"
	.ci/pods.sh image last "$work/last/kserver" "$work/last"
	go test -count=1 -v -timeout 60m -exec "$root/.ci/pods.sh run" ./internal/checks/chart -run '^TestPods' -tools "$work/node/bin" \
		-last-chart "$work/last/release/chart"
}

# kbench drives two workers through a real sshd, each in a network namespace. It needs root.
step_ssh() {
	need_commands sshd:openssh-server ssh:openssh-client ip:iproute2 unshare:util-linux
	command -v sshd >/dev/null && unshare --mount --net --pid --fork true || { echo "skipped: needs root and OpenSSH"; return 0; }
	go_test -vet=off -count=1 -run '^TestRealSSH$' ./cmd/kbench -sshd
}

# Kernel TLS, in a virtual machine with Debian's kernel, because the kernel of this machine may lack it.
step_kerneltls() { netio/kerneltls.sh; }

# The event loop, the send paths, the page cache and the log on an arm64 kernel with pages of 16 KiB. ARM64_PAGES="4 16 64" adds
# the other sizes, which take most of an hour: the kernel for 64 KiB is built from source.
step_arm64() { .ci/arm64.sh ${ARM64_PAGES:-16}; }

# Kafka's tools and brokers, and adoption; the other back-end; a secured cluster with dedicated controllers.
step_interop-rest() {
	need_binary
	KSERVER_BINARY="$work/kserver" interop/run.sh --part rest
}

# kbench records applications on Apache Kafka, and replays them at the same rates. Transactions fall behind on a busy machine.
step_replay() {
	need_binary
	KSERVER_BINARY="$work/kserver" interop/run.sh --part replay
}

# Apache Kafka's own integration tests, from their published jars, on kserver processes.
step_upstream() {
	need_binary
	need_commands javac:openjdk-17-jdk-headless mvn:maven unshare:util-linux mount:mount ip:iproute2
	in_module interop go_test ./upstream/...
	KSERVER_BINARY="$work/kserver" interop/upstream/run.sh
}

# The migration from older releases and from dedicated controllers, and with wrong steps and killed nodes.
step_migration-rest() {
	need_binary
	KSERVER_BINARY="$work/kserver" interop/run.sh --part migration-rest
}

# Cluster links from Kafka on ZooKeeper and from kserver, Flink jobs that move, and a second site that runs for ten minutes.
step_link-rest() {
	need_binary
	KSERVER_BINARY="$work/kserver" interop/run.sh --part link-rest
	go test -count=1 -v -timeout 20m -run '^TestSecondSite$' ./cmd/kserver -site.duration 10m
}
