package main

// group is a series of steps that share their brokers and files. settings are flags of the first broker.
type group struct {
	name, settings string
	steps          []step
}

// step is a shell command. One without a row only prepares the next.
type step struct{ row, command string }

// functions are known to every step. all fails unless its input has a line for each record.
const functions = `
kserver() { "$KSERVER" "$@"; }
kcat() { command kcat -q -b "$KSERVER_BOOTSTRAP" "$@"; }
curl() { command curl --silent --show-error --fail "$@"; }
all() { test "$(wc -l)" = "$N"; }
await() { for _ in $(seq 6000); do eval "$1" && return; sleep 0.02; done; false; }
`

// inputs writes the files that the steps send. Its orders have about 200 bytes.
var inputs = step{"", `
	seq $N >numbers
	awk '{ printf "{\"id\":%d,\"customer\":\"c-%d\",\"total\":%.2f,\"state\":\"%s\",\"note\":\"%0120d\"}\n", $1, $1 * 7919 % 50021,
		$1 % 977 / 7, $1 % 9 ? "paid" : "refunded", $1 }' numbers >orders
	paste -d '|' numbers orders >keyed
	sed 's/^\([0-9]*\)|\(.*\)/{"key":"\1","value":\2}/' keyed >objects
	echo '{"type":"record","name":"Order","fields":[{"name":"id","type":"long"},{"name":"customer","type":"string"},
		{"name":"total","type":"double"},{"name":"state","type":"string"},{"name":"note","type":"string"}]}' >order.avsc
	echo 'syntax = "proto3"; message Order { int64 id = 1; string customer = 2; double total = 3; string state = 4; string note = 5; }' \
		>order.proto
	echo '{"type":"object","properties":{"id":{"type":"integer"},"total":{"type":"number"}},"required":["id"]}' >order.json
	sync`}

var orders = step{"", `kserver topic create orders -p 6; kserver produce orders -K '|' -f keyed`}

// manyTopics creates $FEW topics with one record each, and a group that has read them.
var manyTopics = []step{
	{"", `{ echo topics:; seq -f '  - {name: t%g, partitions: 3}' $FEW; } >topics.yaml`},
	{"apply, new topics", `kserver apply -f topics.yaml`},
	{"", `seq 3 | kserver produce t1; kserver consume $(seq -f t%g $FEW) -g readers -e`},
}

var groups = []group{
	{name: "produce", steps: []step{
		inputs,
		{"", `for t in numbers orders keyed zstd objects avro protobuf json k1 k2 k3 k4; do kserver topic create $t -p 6; done`},
		{"numbers", `kserver produce numbers <numbers`},
		{"numbers, kcat", `kcat -P -t k1 <numbers`},
		{"orders", `kserver produce orders <orders`},
		{"orders, kcat", `kcat -P -t k2 <orders`},
		{"with keys", `kserver produce keyed -K '|' <keyed`},
		{"with keys, kcat", `kcat -P -t k3 -K '|' <keyed`},
		{"zstd", `kserver produce zstd -z zstd <orders`},
		{"zstd, kcat", `kcat -P -t k4 -z zstd <orders`},
		{"--input json", `kserver produce objects -i json <objects`},
		{"Avro", `kserver produce avro --registry $REGISTRY --schema order.avsc <orders`},
		{"Protobuf", `kserver produce protobuf --registry $REGISTRY --schema order.proto <orders`},
		{"JSON Schema", `kserver produce json --registry $REGISTRY --schema order.json <orders`},
		{"consume numbers", `kserver consume numbers -e | all`},
		{"consume numbers, kcat", `kcat -C -t numbers -c $N | all`},
		{"consume orders", `kserver consume keyed -e | all`},
		{"consume orders, kcat", `kcat -C -t keyed -c $N | all`},
		{"consume --format", `kserver consume keyed -e -f '%p %o %T %k %s\n' | all`},
		{"consume --format, kcat", `kcat -C -t keyed -c $N -f '%p %o %T %k %s\n' | all`},
		{"consume as JSON", `kserver consume keyed -e -o json | all`},
		{"consume as JSON, kcat", `kcat -C -t keyed -c $N -J | all`},
		{"consume in a group", `kserver consume keyed -e -g readers | all`},
		{"consume Avro", `kserver consume avro -e --registry $REGISTRY | all`},
		{"consume Protobuf", `kserver consume protobuf -e --registry $REGISTRY | all`},
		{"consume JSON Schema", `kserver consume json -e --registry $REGISTRY | all`},
	}},
	{name: "admin", steps: append(manyTopics, []step{
		{"apply, no change", `kserver apply -f topics.yaml`},
		{"export", `kserver export`},
		{"topic list", `kserver topic list`},
		{"topic list, kcat", `kcat -L`},
		{"topic describe", `kserver topic describe t1`},
		{"topic create", `kserver topic create wide -p $FEW`},
		{"group list", `kserver group list`},
		{"group describe", `kserver group describe readers`},
		{"cluster health", `kserver cluster health`},
		{"console overview", `curl $CONSOLE/`},
		{"console health", `curl $CONSOLE/health`},
		{"console topics", `curl $CONSOLE/topics`},
		{"console topic", `curl "$CONSOLE/topic?name=wide"`},
		{"console groups", `curl $CONSOLE/groups`},
		{"console group", `curl "$CONSOLE/group?name=readers"`},
		{"topic delete", `kserver topic delete $(seq -f t%g $FEW)`},
	}...)},
	{name: "search", steps: []step{
		inputs, orders,
		{"newest messages", `curl "$CONSOLE/messages?topic=orders"`},
		{"a key", `curl "$CONSOLE/messages?topic=orders&key=7"`},
		{"a text", `curl "$CONSOLE/messages?topic=orders&text=absent"`},
		{"a field", `curl "$CONSOLE/messages?topic=orders&filter=id%3D7"`},
	}},
	{name: "registry", steps: []step{
		{"", `
			for i in $(seq $FEW); do
				[ $i = 1 ] || echo next
				echo "url = $REGISTRY/subjects/s$i/versions"
				echo 'json = {"schema":"{\"type\":\"fixed\",\"name\":\"F\",\"size\":'$i'}"}'
				echo fail
			done >requests`},
		{"register", `curl --config requests`},
		{"register again", `curl --config requests`},
		{"get by id", `curl "$REGISTRY/schemas/ids/[1-$FEW]"`},
		{"list all", `curl $REGISTRY/schemas`},
		{"schema list", `kserver schema list --registry $REGISTRY`},
		{"console schemas", `curl $CONSOLE/schemas`},
	}},
	{name: "link", steps: []step{
		inputs, orders,
		{"create, and read the copy", `
			kserver link create l --source $KSERVER_BOOTSTRAP --topics orders -b $SECOND
			await 'kserver topic describe orders -b $SECOND'; kserver consume orders -n $N -b $SECOND | all`},
		{"status", `kserver link status l -b $SECOND`},
		{"verify", `kserver link verify l -b $SECOND`},
		{"promote", `kserver link promote l --topics orders -b $SECOND`},
	}},
	{
		name: "bucket",
		settings: "--remote.log.storage.url file://{dir}/bucket --remote.log.upload.max.delay.ms 500 --remote.log.backup.interval.ms 500 " +
			"--remote.log.manager.task.interval.ms 100 --log.retention.check.interval.ms 100 --log.initial.task.delay.ms 100",
		steps: []step{
			inputs, orders,
			{"", `
				kserver topic alter orders -c remote.storage.enable=true -c local.retention.ms=1 --yes
				await '[ -z "$(find ./*/orders-* -name "*.log" -size +0)" ]'; sleep 2`},
			{"consume", `kserver consume orders -e | all`},
			{"consume again", `kserver consume orders -e | all`},
			{"restore list", `kserver restore list --remote.log.storage.url file://$PWD/bucket`},
			{"restore verify", `kserver restore verify --remote.log.storage.url file://$PWD/bucket`},
			{"restore a copy", `kserver restore topic orders --as copy --remote.log.storage.url file://$PWD/bucket`},
			{"", `kserver consume copy -e | all`},
		},
	},
}
