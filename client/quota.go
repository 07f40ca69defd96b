package client

// Quotas lists Kafka's client quotas and what each limits.
var Quotas = []struct{ Key, Meaning string }{
	{"producer_byte_rate", "bytes per second that clients produce"},
	{"consumer_byte_rate", "bytes per second that clients consume"},
	{"request_percentage", "time of the broker's threads, in percent of one"},
	{"controller_mutation_rate", "partitions created or deleted per second"},
	{"connection_creation_rate", "connections per second, of an IP address"},
}
