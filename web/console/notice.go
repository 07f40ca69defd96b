package console

import (
	"crypto/rand"
	"sync"
)

// maxNotices limits the notices that have not been shown yet.
const maxNotices = 256

// notices holds messages for the page after a redirect, under random keys. The URL carries only the
// key, so a crafted URL cannot make the console display arbitrary text.
type notices struct {
	mu    sync.Mutex
	byKey map[string]string
}

func (n *notices) put(notice string) (key string) {
	key = rand.Text()
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.byKey == nil || len(n.byKey) >= maxNotices {
		n.byKey = make(map[string]string)
	}
	n.byKey[key] = notice
	return key
}

// take returns the notice for a key and removes it. It returns "" for an unknown key.
func (n *notices) take(key string) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	notice := n.byKey[key]
	delete(n.byKey, key)
	return notice
}
