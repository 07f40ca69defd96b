# A stand-in for ssh, and for systemd on the machines of the examples. Every example's shell reads this file.
# A machine is a directory named after its host, in the current directory. Nothing connects to it or runs as root.

# ssh HOST [sudo] COMMAND runs one of the few commands that the pages use.
ssh() (
	host=$1
	shift
	[ -d "$host/etc/kserver" ] || { echo "ssh: kserver is not installed on $host" >&2; exit 255; }
	[ "$1" != sudo ] || shift
	case $* in
	"systemctl start --no-block kserver") service_launch ;;
	"systemctl start kserver" | "systemctl enable --now kserver") service_start ;;
	"systemctl stop kserver" | "systemctl disable --now kserver") service_stop TERM 0 ;;
	"systemctl restart kserver") service_stop TERM 0 && service_start ;;
	"systemctl kill --signal KILL kserver") service_stop KILL 137 ;;
	"journalctl --unit kserver --lines "*) tail -n "$5" "$host/journal" ;;
	"kserver cluster recover"*) "$@" --config "$host/etc/kserver/server.properties" ;;
	"mv /"*" /"*) mv "$host$2" "$host$3" ;;
	*) echo "ssh: the test has no stand-in for: $*" >&2; exit 255 ;;
	esac
)

# The file "pid" exists from the start of the service until its end; "status" then has the exit code.
service_runs() { [ -e "$host/pid" ]; }

service_launch() {
	! service_runs || return 0
	: >"$host/out"
	: >"$host/pid"
	(
		set +e
		kserver --config "$host/etc/kserver/server.properties" >"$host/out" &
		echo $! >"$host/pid"
		wait $!
		echo $? >"$host/status"
		rm "$host/pid"
	) >>"$host/journal" 2>&1 &
}

# service_start returns when the node serves clients, as systemd does for a service of Type=notify.
service_start() {
	service_launch
	until grep -q ^advertised "$host/out"; do
		service_runs || { tail -n 20 "$host/journal" >&2; return 1; }
		sleep 0.05
	done
}

# service_stop SIGNAL STATUS ends the node, and fails if its exit code is not STATUS.
service_stop() {
	service_runs || return 0
	kill -s "$1" "$(cat "$host/pid")"
	while service_runs; do sleep 0.05; done
	[ "$(cat "$host/status")" = "$2" ] || { tail -n 20 "$host/journal" >&2; return 1; }
}
