#!/bin/bash
# Stands in for the tools of other Kafka images, as far as Testcontainers, health checks and the creation of topics use them.
# The name that it is called by selects the tool. Any other use is refused.
set -euo pipefail
tool=$(basename "$0" .sh)

refuse() {
	echo "$tool: this image does not support $*; kserver --help lists its own commands" >&2
	exit 2
}

# kserver gives the address as a flag, so that it overrides the file's bootstrap.servers, as in Kafka.
kserver() {
	local file=${KSERVER_COMMAND_CONFIG:-}
	command kserver "$1" ${bootstrap:+-b "$bootstrap" ${file:+--command-config "$file"}} "${@:2}"
}

# await BROKERS SECONDS waits until the cluster has so many brokers. Kafka's tools also wait for a broker that is starting.
await() {
	until (($(kserver cluster --output json --timeout 5s 2>/dev/null | grep -c '"host": "[^"]') >= $1)); do
		if ((SECONDS >= $2)); then
			echo "$tool: fewer than $1 brokers respond" >&2
			kserver cluster --timeout 5s >&2
			exit 1
		fi
		sleep 0.2
	done
}

client() { await 1 60 && kserver "$@"; }

# remember VARIABLE VALUE passes a setting to launch.sh.
remember() { printf '%s=%q\n' "$1" "$2" >>/tmp/kafka-storage.env; }

action='' args=() internal=true users='' id='' config='' bootstrap='' topic='' if_exists=''
while (($#)); do
	[[ $1 != --*=* ]] || set -- "${1%%=*}" "${1#*=}" "${@:2}"
	case $tool:$1 in
	*:--bootstrap-server | cub:-b | kafka-cluster:-b) bootstrap=$2 && shift ;;
	*:--command-config | cub:-c | cub:--config | kafka-cluster:-c | kafka-cluster:--config) export KSERVER_COMMAND_CONFIG=$2 && shift ;;
	kafka-topics:--list | kafka-topics:--create | kafka-topics:--describe | kafka-topics:--delete | kafka-configs:--alter) action+=$1 ;;
	kafka-topics:--topic)
		[ -z "$topic" ] || refuse "a second --topic"
		topic=$2 && shift
		;;
	kafka-configs:--entity-name) args+=("$2") && shift ;;
	kafka-topics:--partitions | kafka-topics:--config) args+=("$1=$2") && shift ;;
	kafka-topics:--replication-factor) args+=("--replicas=$2") && shift ;;
	kafka-topics:--if-exists) if_exists=$1 ;;
	kafka-topics:--if-not-exists) args+=("$1") ;;
	kafka-topics:--exclude-internal) internal=false ;;
	kafka-configs:--entity-type) kind=$2 && shift ;;
	kafka-configs:--add-config) config=$2 && shift ;;
	kafka-configs:--zookeeper) [[ $2 = "${KAFKA_ZOOKEEPER_CONNECT:-}" ]] && shift || refuse "$1" ;; # it means the local broker
	kafka-storage:-t | kafka-storage:--cluster-id) id=$2 && shift ;;
	kafka-storage:--add-scram) users+=${users:+,}$2 && shift ;;
	kafka-storage:-c | kafka-storage:--config) [[ $2 = /etc/kafka/kafka.properties ]] && shift || refuse "$1 $2" ;; # it means the variables
	kafka-storage:--ignore-formatted | kafka-metadata-quorum:--status | kafka-metadata-quorum:--replication) ;;
	*:-*) refuse "$1" ;;
	*) [ "$action" ] && args+=("$1") || action=$1 ;;
	esac
	shift
done

# topics prints the topics that match --topic. As in Kafka, that is a regular expression for the whole name, in which a comma means "or".
topics() {
	local pattern=${topic:-.*} name only_java='\(\?|[*+?}][?+]|\\[^dw._-]|\[[^]]*[[\&]'
	((${#args[@]} == 0)) || refuse "${args[*]} with $action"
	local in_brackets='^(.*\[[^]]*)\\([dw.])(.*)$'
	local -A ranges=([d]=0-9 [w]=a-zA-Z0-9_ [.]=.)
	while [[ $pattern =~ $in_brackets ]]; do pattern=${BASH_REMATCH[1]}${ranges[${BASH_REMATCH[2]}]}${BASH_REMATCH[3]}; done
	[[ ! $pattern =~ $only_java ]] || refuse "the pattern $topic"
	pattern=${pattern//[ \"\']/} && pattern=${pattern//\\d/[0-9]} && pattern="^(${pattern//,/|})$"
	[[ '' =~ $pattern ]] || (($? == 1)) || refuse "the pattern $topic"
	client topic list --internal=$internal | tail -n +2 | while read -r name _; do
		[[ ! $name =~ $pattern ]] || echo "$name"
	done
}

case $tool:$action in
kafka-topics:--list) topics ;;
kafka-topics:--create) client topic create "${args[@]}" -- ${topic:+"$topic"} ;;
kafka-topics:--describe | kafka-topics:--delete)
	[[ $topic || $action = --describe ]] || refuse "--delete without --topic"
	found=$(topics)
	if [ "$found" ]; then
		mapfile -t args <<<"$found"
		[ "$action" = --delete ] || if_exists=''
		kserver topic "${action#--}" ${if_exists:+"$if_exists"} -- "${args[@]}"
	elif [[ $topic && ! $if_exists ]]; then
		echo "$tool: no topic matches $topic" >&2
		exit 1
	fi
	;;
kafka-broker-api-versions:) client cluster apis ;;
kafka-cluster:cluster-id) client cluster --output json | sed -n 's/^ *"id": "\(.*\)",$/Cluster ID: \1/p' ;;
kafka-metadata-quorum:describe) client cluster controllers ;;
cub:kafka-ready) await "${args[@]}" ;;
kafka-configs:--alter)
	[[ ${kind:-} = users && $config =~ ^(SCRAM-SHA-[0-9]+)=\[password=([^],]*)\]$ ]] || refuse "changes other than one SCRAM password"
	client user add "${args[@]}" --mechanism "${BASH_REMATCH[1],,}" <<<"${BASH_REMATCH[2]}"
	;;
kafka-storage:random-uuid) head -c 16 /dev/urandom | base64 | tr -d = | tr +/ A_ ;;
kafka-storage:format) # the broker formats its directories itself
	remember CLUSTER_ID "${CLUSTER_ID:-$id}"
	[ ! "$users" ] || remember KSERVER_CLUSTER_INITIAL_SCRAM_USERS "$users"
	;;
zookeeper-server-start:?*) # Testcontainers for Node waits for the port
	echo "kserver needs no ZooKeeper: its port only accepts connections"
	exec nc -dkl "$(sed -n 's/^clientPort=//p' "$action")" >/dev/null
	;;
*) refuse "${action:-this use}" ;;
esac
