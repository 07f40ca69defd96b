package configs

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kserver/security/sasl"
)

// These keys and cluster.id replace the options of kafka-storage.sh format. They apply only to a new
// cluster.
const (
	initialControllersKey = "cluster.initial.controllers"
	initialReleaseKey     = "cluster.initial.release.version"
	initialUsersKey       = "cluster.initial.scram.users"
)

// buildInitialControllers reads cluster.initial.controllers, after the voters and bootstrap servers.
func (p *parser) buildInitialControllers(b *Broker) {
	q, items := &b.Quorum, p.list(initialControllersKey)
	isSelf := func(v Voter) bool { return v.ID == b.NodeID }
	differs := func() {
		p.fail(initialControllersKey, "differs from controller.quorum.voters", "delete one of the two")
	}
	switch {
	case len(items) == 0:
	case slices.Equal(items, []string{"none"}):
		if q.JoinOnly = len(q.Voters) == 0; !q.JoinOnly && b.Roles.Controller {
			p.notices = append(p.notices, initialControllersKey+"=none has no effect: controller.quorum.voters defines the initial voters")
		}
	case slices.Equal(items, []string{"standalone"}):
		if q.Standalone = true; !b.Roles.Controller {
			p.fail(initialControllersKey, "this node is not a controller", "delete the key, or add controller to process.roles")
		} else if len(q.Voters) > 1 {
			differs()
		}
	default:
		addresses, directories := cutDirectories(items)
		named := p.parseVoters(initialControllersKey, addresses)
		q.InitialDirectories = directories
		switch {
		case named == nil:
		case len(q.Voters) > 0:
			if len(named) != len(q.Voters) || slices.ContainsFunc(named, func(v Voter) bool { return !slices.Contains(q.Voters, v) }) {
				differs()
			}
		case !slices.ContainsFunc(named, isSelf):
			q.JoinOnly = true
			for _, v := range named {
				if !slices.Contains(q.Bootstrap, v.Address()) {
					q.Bootstrap = append(q.Bootstrap, v.Address())
				}
			}
		case b.Roles.Controller:
			q.Voters, q.InitialVoters = named, true
		default:
			p.fail(initialControllersKey, fmt.Sprintf("includes node.id=%d, but this node is not a controller", b.NodeID),
				"add controller to process.roles, or give this node another id")
		}
	}
}

// cutDirectories separates the directory ids from items of the form ID@HOST:PORT:DIRECTORY, and returns them by node id.
func cutDirectories(items []string) (addresses []string, directories map[int32]string) {
	addresses = slices.Clone(items)
	for i, item := range items {
		node, _, _ := strings.Cut(item, "@")
		id, err := strconv.ParseInt(node, 10, 32)
		if at := strings.LastIndexByte(item, ':'); at >= 0 && err == nil && (clusterID{}).check("", item[at+1:]) == "" {
			if directories == nil {
				directories = map[int32]string{}
			}
			addresses[i], directories[int32(id)] = item[:at], item[at+1:]
		}
	}
	return addresses, directories
}

// ScramUser is one of the first users of a new cluster (cluster.initial.scram.users).
type ScramUser struct {
	Name       string
	Mechanism  sasl.ScramMechanism
	Iterations int
	// Either Password or SaltedPassword is set. If Salt is nil, a random salt is used.
	Password             string
	Salt, SaltedPassword []byte
}

// Credential hashes the user's password, which takes some milliseconds.
func (u ScramUser) Credential() (c sasl.ScramCredential, err error) {
	if u.Salt == nil {
		return u.Mechanism.NewCredential(u.Password, u.Iterations)
	}
	if u.SaltedPassword == nil {
		u.SaltedPassword, err = u.Mechanism.SaltedPassword(u.Password, u.Salt, u.Iterations)
	}
	return u.Mechanism.Credential(u.SaltedPassword, u.Salt, u.Iterations), err
}

// maxInitialUsers keeps the first records of a cluster within one batch.
const maxInitialUsers = 1000

// initialUsers reads cluster.initial.scram.users. Its errors never quote the value, which holds passwords.
func (p *parser) initialUsers() (users []ScramUser) {
	for rest := strings.TrimSpace(p.text(initialUsersKey)); rest != ""; rest = strings.TrimLeft(rest, ", \t\r\n") {
		var u ScramUser
		var err error
		switch u, rest, err = cutScramUser(rest); {
		case err != nil:
		case slices.ContainsFunc(users, func(o ScramUser) bool { return o.Name == u.Name && o.Mechanism == u.Mechanism }):
			err = errors.New("has the same name and mechanism as an earlier entry")
		case len(users) == maxInitialUsers:
			err = fmt.Errorf("exceeds the limit of %d entries", maxInitialUsers)
		}
		if err != nil {
			p.fail(initialUsersKey, fmt.Sprintf("entry %d %v", len(users)+1, err),
				`write SCRAM-SHA-512=[name=NAME,password="PASSWORD"] for each user, separated by commas`)
			return nil
		}
		users = append(users, u)
	}
	return users
}

// cutScramUser reads one argument of kafka-storage.sh format --add-scram from the start of text.
func cutScramUser(text string) (u ScramUser, rest string, err error) {
	mechanism, rest, _ := strings.Cut(text, "=[")
	var known bool
	if u.Mechanism, known = sasl.ScramByName(mechanism); !known {
		return u, "", errors.New("does not start with SCRAM-SHA-256=[ or SCRAM-SHA-512=[")
	}
	u.Iterations = sasl.MinIterations
	for more := true; more; {
		var field, value string
		field, rest, _ = strings.Cut(rest, "=")
		if value, rest, more, err = cutScramValue(rest); err != nil {
			return u, "", err
		}
		if err := u.set(strings.TrimSpace(field), value); err != nil {
			return u, "", err
		}
	}
	switch {
	case u.Name == "":
		err = errors.New("has no name")
	case (u.Password == "") == (u.SaltedPassword == nil):
		err = errors.New("needs either password or saltedpassword")
	case u.SaltedPassword != nil && (u.Salt == nil || len(u.SaltedPassword) != u.Mechanism.KeyBytes()):
		err = fmt.Errorf("needs a salt, and a saltedpassword of %d bytes", u.Mechanism.KeyBytes())
	}
	return u, rest, err
}

// cutScramValue reads a value, which may be in double quotes, and the comma or bracket after it.
// more is true after a comma.
func cutScramValue(text string) (value, rest string, more bool, err error) {
	end := strings.IndexAny(text, ",]")
	if strings.HasPrefix(text, `"`) {
		quoted, err := strconv.QuotedPrefix(text)
		if err == nil {
			value, err = strconv.Unquote(quoted)
		}
		if err != nil {
			return "", "", false, errors.New(`has an invalid quoted value: write \" for a quote and \\ for a backslash`)
		}
		end = len(quoted)
	} else if end >= 0 {
		value = text[:end]
	}
	if end < 0 || end == len(text) || text[end] != ',' && text[end] != ']' {
		return "", "", false, errors.New("has a value that is not followed by a comma or ]")
	}
	return value, text[end+1:], text[end] == ',', nil
}

func (u *ScramUser) set(field, value string) (err error) {
	switch field {
	case "name":
		u.Name = value
	case "password":
		u.Password = value
	case "iterations":
		if u.Iterations, err = strconv.Atoi(value); err != nil || u.Iterations < sasl.MinIterations || u.Iterations > sasl.MaxIterations {
			return fmt.Errorf("needs an iteration count from %d to %d", sasl.MinIterations, sasl.MaxIterations)
		}
	case "salt", "saltedpassword":
		decoded, err := base64.StdEncoding.DecodeString(value)
		switch {
		case err != nil || len(decoded) == 0:
			return fmt.Errorf("needs its %s in base64", field)
		case field == "salt":
			u.Salt = decoded
		default:
			u.SaltedPassword = decoded
		}
	default:
		return errors.New("has an unknown field; the fields are name, password, iterations, salt and saltedpassword")
	}
	return nil
}
