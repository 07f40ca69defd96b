package images

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"kserver/security/sasl"
)

const (
	jaasKey       = "sasl.jaas.config"
	mechanismsKey = "sasl.enabled.mechanisms"

	bitnamiJAASFile = "kafka_jaas.conf"

	plainModule = "org.apache.kafka.common.security.plain.PlainLoginModule"
	scramModule = "org.apache.kafka.common.security.scram.ScramLoginModule"
)

// login holds credentials from Bitnami's variables. The field where is the name of the variable that
// holds the password.
type login struct{ user, password, where string }

// nodeLogin returns the credentials that nodes use with each other. The password is empty if its
// variable is not set.
func nodeLogin(user, password variable, defaultUser, where string) login {
	return login{cmp.Or(user.value, defaultUser), password.value, cmp.Or(password.name, where)}
}

func (c *container) clientLogins(v bitnamiVariables) (logins []login) {
	users, passwords := split(cmp.Or(v.clientUsers.value, "user"), ",;"), split(v.clientPasswords.value, ",;")
	if len(passwords) > 0 && len(passwords) != len(users) {
		c.fail("%s has %d passwords for the %d users of KAFKA_CLIENT_USERS", v.clientPasswords.name, len(passwords), len(users))
		return nil
	}
	for i, password := range passwords {
		logins = append(logins, login{users[i], password, v.clientPasswords.name})
	}
	return logins
}

// deriveBitnamiSASL sets the JAAS lines of the listeners, and the first SCRAM users.
func (c *container) deriveBitnamiSASL(v bitnamiVariables) {
	listeners := c.listenersWith("SASL_PLAINTEXT", "SASL_SSL")
	if len(listeners) == 0 && !strings.Contains(c.value("listener.security.protocol.map"), ":SASL_") {
		return
	}
	c.derive(mechanismsKey, "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512", "default of "+bitnamiPrefix+"SASL_ENABLED_MECHANISMS")
	clients := c.clientLogins(v)
	broker := nodeLogin(v.interBrokerUser, v.interBrokerPassword, "user", "KAFKA_INTER_BROKER_PASSWORD")
	controller := nodeLogin(v.controllerUser, v.controllerPassword, "controller_user", "KAFKA_CONTROLLER_PASSWORD")
	clashes := func(l login) bool { return l.user == broker.user && l.password != broker.password }
	switch {
	case broker.password == "" || !slices.ContainsFunc(clients, clashes):
	case c.inCluster():
		c.notice("%s is both a client and the brokers' user, so %s may replace its password; set KAFKA_INTER_BROKER_USER",
			broker.user, broker.where)
	default:
		broker.password = "" // a single node does not log in
	}
	c.deriveScramUsers(clients, broker, controller)

	interBroker := strings.ToUpper(cmp.Or(c.value("inter.broker.listener.name"), c.value("security.inter.broker.protocol"), "INTERNAL"))
	for _, listener := range listeners {
		switch {
		case c.isControllerListener(listener):
			if mechanism := c.find("sasl.mechanism.controller.protocol"); mechanism.Value != "" {
				c.derive(listenerKey(listener, mechanismsKey), mechanism.Value, mechanism.Where)
			}
			c.deriveJAAS(listener, nil, controller)
		case listener == interBroker && (c.inCluster() || broker.password != ""):
			c.deriveJAAS(listener, clients, broker)
		default:
			c.deriveJAAS(listener, clients, login{where: "KAFKA_CLIENT_PASSWORDS"})
		}
	}
}

// deriveJAAS sets a listener's JAAS configuration, unless bitnamiJAASFile is mounted. own is the login
// that nodes use on that listener. If own has no user, nodes do not authenticate there, and own.where
// names the variable with the clients' passwords.
func (c *container) deriveJAAS(listener string, clients []login, own login) {
	if _, mounted := c.bitnamiFile(bitnamiJAASFile); mounted {
		return
	}
	mechanisms := split(cmp.Or(c.value(listenerKey(listener, mechanismsKey)), c.value(mechanismsKey)), ",")
	given := c.isSet(sasl.JAASFileKey) || c.isSet(jaasKey) || c.isSet(listenerKey(listener, jaasKey)) ||
		slices.ContainsFunc(mechanisms, func(m string) bool { return c.isSet(listenerKey(listener, m, jaasKey)) })
	usesPasswords := slices.ContainsFunc(mechanisms, func(m string) bool { return m == "PLAIN" || isScram(m) })
	if own.password == "" && (own.user != "" || len(clients) == 0) {
		if !given && usesPasswords {
			c.fail("listener %s needs %s: kserver does not use the public default password of Bitnami's image", listener, own.where)
		}
		return
	}
	var ownOptions, users string
	if own.password != "" {
		ownOptions = fmt.Sprintf(" username=%s password=%s", quote(own.user), quote(own.password))
		clients = append(slices.Clone(clients), own)
	}
	for _, l := range clients {
		users += fmt.Sprintf(" user_%s=%s", l.user, quote(l.password))
	}
	for _, mechanism := range mechanisms {
		switch key := listenerKey(listener, mechanism, jaasKey); {
		case mechanism == "PLAIN":
			c.derive(key, plainModule+" required"+ownOptions+users+";", own.where)
		case isScram(mechanism):
			c.derive(key, scramModule+" required"+ownOptions+";", own.where)
		}
	}
}

// deriveScramUsers sets the users that Bitnami's script adds at the format step.
func (c *container) deriveScramUsers(clients []login, broker, controller login) {
	type credential struct{ mechanism, user string }
	var order []credential
	logins := make(map[credential]login)
	add := func(mechanism string, l login) {
		if !isScram(mechanism) || l.password == "" {
			return
		}
		id := credential{mechanism, l.user}
		if _, known := logins[id]; !known {
			order = append(order, id)
		}
		logins[id] = l
	}
	for _, mechanism := range c.list(mechanismsKey) {
		for _, l := range clients {
			add(mechanism, l)
		}
	}
	add(c.value("sasl.mechanism.inter.broker.protocol"), broker)
	add(c.value("sasl.mechanism.controller.protocol"), controller)
	var items []string
	for _, id := range order {
		items = append(items, fmt.Sprintf("%s=[name=%s,password=%s]", id.mechanism, quote(id.user), quote(logins[id].password)))
	}
	if len(items) > 0 {
		c.derive("cluster.initial.scram.users", strings.Join(items, ","), logins[order[0]].where)
	}
}

func isScram(mechanism string) bool { return strings.HasPrefix(mechanism, "SCRAM-") }

func quote(text string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(text) + `"`
}
