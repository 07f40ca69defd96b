// Package assign implements the server-side assignors of KIP-848 and KIP-932, which distribute
// partitions among the members of a group. An assignor is a pure, deterministic function from a
// Group to one set of partitions per member.
//
//	Uniform   balances the partition counts of members, and moves as few partitions as that allows
//	Range     assigns contiguous ranges, the same range of all topics with equal partition counts
//	Simple    for share groups: like Uniform, but several members may share a partition
//
// Uniform and Range take time proportional to the sum, not the product, of the numbers of members,
// partitions and distinct subscriptions.
package assign
