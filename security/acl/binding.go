package acl

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"kserver/internal/lazy"
)

// Binding is one ACL: it allows or denies a principal an operation on resources (Kafka's AclBinding).
type Binding struct {
	Resource Resource
	// Name is the resource name or prefix. "*" with Literal matches all names.
	Name    string
	Pattern Pattern
	// Principal has the form Type:Name. User:* matches all clients; see also GroupType.
	Principal string
	// Host is the client's address, a subnet in CIDR notation, or "*".
	Host       string
	Operation  Operation
	Permission Permission
}

// Compare orders ACLs so that those of one resource are adjacent.
func (r Binding) Compare(o Binding) int {
	return cmp.Or(cmp.Compare(r.Resource, o.Resource), strings.Compare(r.Name, o.Name), cmp.Compare(r.Pattern, o.Pattern),
		strings.Compare(r.Principal, o.Principal), strings.Compare(r.Host, o.Host), cmp.Compare(r.Operation, o.Operation), cmp.Compare(r.Permission, o.Permission))
}

// Hosts returns the addresses that Host names: one address, or a subnet. The result is invalid for any other
// host, also for Wildcard.
func (r *Binding) Hosts() netip.Prefix {
	if !r.ForSubnet() {
		host, _ := netip.ParseAddr(r.Host)
		host = host.Unmap().WithZone("")
		return netip.PrefixFrom(host, host.BitLen())
	}
	subnet, _ := netip.ParsePrefix(leadingZeros().ReplaceAllString(r.Host, "$1$2"))
	return subnet
}

// leadingZeros matches the zeros before a number in a subnet. Kafka accepts them, but package netip does not.
var leadingZeros = lazy.Regexp(`(^|[./])0+(\d)`)

// ForSubnet reports whether Host is meant as a subnet, valid or not.
func (r *Binding) ForSubnet() bool { return strings.Contains(r.Host, "/") }

// Wildcard matches all hosts and, with Literal, all resource names.
const Wildcard = "*"

// ClusterName is the name of the only resource of type Cluster.
const ClusterName = "kafka-cluster"

// Filter selects ACLs. A nil Name, Principal or Host matches everything, as do the Any constants.
type Filter struct {
	Resource Resource
	Name     *string
	// Pattern may also be Match, which selects all ACLs that apply to the resource called Name.
	Pattern         Pattern
	Principal, Host *string
	Operation       Operation
	Permission      Permission
}

// Matches reports whether the filter selects the ACL.
func (f *Filter) Matches(r *Binding) bool {
	return (f.Resource == AnyResource || f.Resource == r.Resource) && f.matchesName(r) &&
		(f.Principal == nil || *f.Principal == r.Principal) && (f.Host == nil || *f.Host == r.Host) &&
		(f.Operation == AnyOperation || f.Operation == r.Operation) && (f.Permission == AnyPermission || f.Permission == r.Permission)
}

func (f *Filter) matchesName(r *Binding) bool {
	switch {
	case f.Pattern != AnyPattern && f.Pattern != Match && f.Pattern != r.Pattern:
		return false
	case f.Name == nil:
		return true
	case f.Pattern != Match:
		return *f.Name == r.Name
	case r.Pattern == Prefixed:
		return strings.HasPrefix(*f.Name, r.Name)
	}
	return *f.Name == r.Name || r.Name == Wildcard
}

// Resource is a resource type. The values of this type and of the types below are Kafka's codes.
type Resource int8

// The resource types.
const (
	AnyResource     Resource = 1 // in a Filter
	Topic           Resource = 2
	Group           Resource = 3
	Cluster         Resource = 4
	TransactionalID Resource = 5
	DelegationToken Resource = 6
	User            Resource = 7
)

// Pattern is the pattern type: how the name of an ACL matches resource names.
type Pattern int8

// The patterns.
const (
	AnyPattern Pattern = 1 // in a Filter
	Match      Pattern = 2 // in a Filter
	Literal    Pattern = 3
	Prefixed   Pattern = 4
)

// Operation is what an ACL allows or denies.
type Operation int8

// The operations.
const (
	AnyOperation    Operation = 1 // in a Filter
	All             Operation = 2
	Read            Operation = 3
	Write           Operation = 4
	Create          Operation = 5
	Delete          Operation = 6
	Alter           Operation = 7
	Describe        Operation = 8
	ClusterAction   Operation = 9
	DescribeConfigs Operation = 10
	AlterConfigs    Operation = 11
	IdempotentWrite Operation = 12
	CreateTokens    Operation = 13
	DescribeTokens  Operation = 14
	TwoPhaseCommit  Operation = 15
)

// Permission says whether an ACL allows or denies.
type Permission int8

// The permissions.
const (
	AnyPermission Permission = 1 // in a Filter
	Deny          Permission = 2
	Allow         Permission = 3
)

// Kafka's names, indexed by code. "ANY" and "MATCH" occur only in filters.
var (
	resourceNames   = []string{"UNKNOWN", "ANY", "TOPIC", "GROUP", "CLUSTER", "TRANSACTIONAL_ID", "DELEGATION_TOKEN", "USER"}
	patternNames    = []string{"UNKNOWN", "ANY", "MATCH", "LITERAL", "PREFIXED"}
	permissionNames = []string{"UNKNOWN", "ANY", "DENY", "ALLOW"}
	operationNames  = []string{
		"UNKNOWN", "ANY", "ALL", "READ", "WRITE", "CREATE", "DELETE", "ALTER", "DESCRIBE", "CLUSTER_ACTION", "DESCRIBE_CONFIGS",
		"ALTER_CONFIGS", "IDEMPOTENT_WRITE", "CREATE_TOKENS", "DESCRIBE_TOKENS", "TWO_PHASE_COMMIT",
	}
)

const unknown = "UNKNOWN"

func nameOf[T ~int8](names []string, v T) string {
	if v < 0 || int(v) >= len(names) {
		v = 0
	}
	return names[v]
}

// String returns Kafka's name, such as TOPIC.
func (r Resource) String() string { return nameOf(resourceNames, r) }

// String returns Kafka's name, such as LITERAL.
func (p Pattern) String() string { return nameOf(patternNames, p) }

// String returns Kafka's name, such as READ.
func (o Operation) String() string { return nameOf(operationNames, o) }

// String returns Kafka's name, such as ALLOW.
func (p Permission) String() string { return nameOf(permissionNames, p) }

// Known reports whether all codes in the filter are defined.
func (f *Filter) Known() bool {
	return f.Resource.String() != unknown && f.Pattern.String() != unknown && f.Operation.String() != unknown && f.Permission.String() != unknown
}

// Operations is a set of operations: bit n represents the operation with code n.
type Operations uint32

// Has reports whether the operation is in the set.
func (s Operations) Has(o Operation) bool { return s&(1<<o) != 0 }

// All iterates over the operations, by code.
func (s Operations) All(yield func(Operation) bool) {
	for o := range Operation(len(operationNames)) {
		if s.Has(o) && !yield(o) {
			return
		}
	}
}

func operations(list ...Operation) (s Operations) {
	for _, o := range list {
		s |= 1 << o
	}
	return s
}

const everything = ^Operations(0)

// Supported returns the operations defined for a resource type (Kafka's AclEntry.supportedOperations).
func (r Resource) Supported() Operations {
	if int(r) < len(supported) && r > 0 {
		return supported[r]
	}
	return 0
}

var supported = [...]Operations{
	Topic:           operations(Read, Write, Create, Describe, Delete, Alter, DescribeConfigs, AlterConfigs),
	Group:           operations(Read, Describe, Delete, DescribeConfigs, AlterConfigs),
	Cluster:         operations(Create, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite, Alter, Describe),
	TransactionalID: operations(Describe, Write, TwoPhaseCommit),
	DelegationToken: operations(Describe),
	User:            operations(CreateTokens, DescribeTokens),
}

// granted returns the operations that the ACL allows or denies, including implied operations.
func (r *Binding) granted() Operations {
	switch {
	case r.Operation == All:
		return everything
	case r.Permission == Deny:
	case slices.Contains([]Operation{Read, Write, Delete, Alter}, r.Operation):
		return operations(r.Operation, Describe)
	case r.Operation == AlterConfigs:
		return operations(AlterConfigs, DescribeConfigs)
	}
	return operations(r.Operation)
}
