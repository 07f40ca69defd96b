package operations

// DescribeIdentity holds the arguments of that request. Codes are those of Kafka's ACLs.
type DescribeIdentity struct {
	// Resource, unless it is 0, and Name ask for the client's permissions on that resource.
	Resource int8   `json:"resource,omitempty"`
	Name     string `json:"name,omitempty"`
}

// Identity is the response to DescribeIdentity: the client as the broker sees it.
type Identity struct {
	Principal string `json:"principal"`
	// Groups have no type before their names.
	Groups []string `json:"groups"`
	// Address is the one that ACLs are matched with.
	Address string `json:"address"`
	// Mechanism is the SASL mechanism, or "".
	Mechanism string `json:"mechanism,omitempty"`
	// Permissions has every operation of the resource.
	Permissions []Permission `json:"permissions,omitempty"`
}

// Permission says whether an operation is allowed, and why.
type Permission struct {
	// Operation is Kafka's name in lower case, such as describe_configs.
	Operation string `json:"operation"`
	Allowed   bool   `json:"allowed"`
	// Reasons names the ACLs or the setting that decide, one in each.
	Reasons []string `json:"reasons"`
}
