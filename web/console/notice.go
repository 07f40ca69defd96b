package console

import (
	"crypto/rand"
	"sync"
)

// maxNotices bounds sentences that no page has shown yet.
const maxNotices = 256

// notices are sentences for the next page, by a key that only the browser concerned has. So an address made by somebody else
// cannot make the console say anything.
type notices struct {
	mu    sync.Mutex
	byKey map[string]string
}

func (n *notices) put(sentence string) (key string) {
	key = rand.Text()
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.byKey == nil || len(n.byKey) >= maxNotices {
		n.byKey = make(map[string]string)
	}
	n.byKey[key] = sentence
	return key
}

// take returns the sentence for a key once, then "".
func (n *notices) take(key string) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	sentence := n.byKey[key]
	delete(n.byKey, key)
	return sentence
}
