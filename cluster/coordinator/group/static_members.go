package group

import "kserver/protocol"

// The errors of static members in consumer and streams groups.

func unknownInstance(instance string) error {
	return protocol.Errorf(protocol.UnknownMemberID, "Instance id %s is unknown.", instance)
}

func fencedInstance(member, instance, by string) error {
	return protocol.Errorf(protocol.FencedInstanceID, "Static member %s with instance id %s was fenced by member %s.", member, instance, by)
}

func unreleasedInstance(member, instance, owner string) error {
	return protocol.Errorf(protocol.UnreleasedInstanceID,
		"Static member %s with instance id %s cannot join the group because the instance id is owned by %s member.", member, instance, owner)
}
